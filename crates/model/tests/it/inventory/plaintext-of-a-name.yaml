cluster: prod
etcd:
  local_plaintext: true
hosts:
  - { name: node01, address: 10.19.0.55 }
  - { name: node02, address: node02.example }
  - { name: node03, address: node03.example, etcd: { local_plaintext: false } }
