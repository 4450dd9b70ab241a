cluster: prod
etcd:
  version: 3.3.27
  settings: { debug: true, enable-v2: true }
hosts:
  - { name: node01, address: 10.0.0.1 }
