cluster: prod
service: sshd
adopted: { read_only: true }
tls: { clients: plain }
auth: { password: { file: a, command: b } }
unit: ["User=root", "Environment=ETCD_NAME=b", "Nice"]
paths: { wal_dir: /ssd/log }
hosts:
  - { name: node01, address: 10.0.0.1, peer_address: "10.1.0.1:2380", certificates: { ca: ca.pem, cert: /c, peer_key: /k } }
