cluster: production
etcd:
  version: 3.6.18
  settings:
    quota-backend-bytes: 2GiB
pki:
  ca_cert: production-ca.pem
  ca_key: { command: age -d -i ~/.config/age/key.txt production-ca-key.age }
ssh:
  user: root
  identity: ~/.ssh/etcd-ha
  known_hosts: [known_hosts]
  host_key_checking: strict
backup:
  schedule: hourly
  compress: true
  keep: { last: 3, hourly: 24, daily: 7, weekly: 4 }
  targets:
    - to: s3://backups/production
      endpoint: https://s3.example.com
      member_credentials: { command: printenv MEMBER_S3_CREDENTIALS }
auth:
  enabled: true
  password: { command: printenv ETCD_PASSWORD }
clients:
  shop: { write: [/shop/], read: [/shared/] }
hosts:
  - { name: node01, address: 198.51.100.1 }
  - { name: node02, address: 198.51.100.2 }
  - { name: node03, address: 198.51.100.3 }
