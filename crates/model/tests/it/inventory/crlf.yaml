cluster: prod
etcd:
  version: 3.5
hosts:
  - { name: node01, address: 10.0.0.1 }
