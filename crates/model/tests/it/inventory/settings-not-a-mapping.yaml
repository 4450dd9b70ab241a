cluster: prod
etcd:
  settings: [heartbeat-interval]
hosts:
  - { name: node01, address: 10.0.0.1 }
