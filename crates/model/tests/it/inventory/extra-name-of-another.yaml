cluster: prod
hosts:
  - { name: node01, address: 10.0.0.1 }
  - { name: node02, address: 10.0.0.2, extra_names: [etcd.example.net, 10.0.0.1] }
  - { name: node03, address: 10.0.0.3, extra_names: [etcd.example.net, 10.0.0.3] }
