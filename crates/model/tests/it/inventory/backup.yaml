cluster: prod
backup:
  schedule: "hourly; reboot"
  keep: { last: 0, daily: 0, weekly: many }
  member_folder: /var/lib/etcd/backups
  encrypt: { recipients: age1abc, identity: { file: a, command: b } }
  targets:
    - to: gs://bucket
    - { to: "s3://bucket", endpoint: example.com }
    - { to: "ssh://vault/srv", member_credentials: { file: key } }
hosts:
  - { name: node01, address: 10.0.0.1 }
