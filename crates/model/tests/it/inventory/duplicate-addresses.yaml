cluster: prod
hosts:
  - { name: node01, address: 10.0.0.1 }
  - { name: node02, address: 10.0.0.1 }
  - { name: node03, address: 10.0.0.1, etcd: { client_port: 12379, peer_port: 12380 }, ssh: { address: 10.9.9.9 } }
  - { name: node04, address: fd00::1 }
  - { name: node05, address: "fd00:0:0::1" }
  - { name: node06, address: etcd.example }
  - { name: node07, address: ETCD.example }
