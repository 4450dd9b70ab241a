cluster: prod
etcd:
  version: 3.5.16
  settings:
    corrupt-check-time: 1h
    log-format: json
    debug: true
hosts:
  - { name: node01, address: 10.0.0.1 }
  - { name: node02, address: 10.0.0.2 }
  - { name: node03, address: 10.0.0.3 }
