cluster: prod
etcd: { client_port: 0, peer_port: 65536 }
ssh: { port: 0x16 }
hosts:
  - { name: node01, address: 10.0.0.1, etcd: { client_port: 2380 } }
  - { name: node02, address: 10.0.0.2, etcd: { client_port: 4001, peer_port: 4001 } }
