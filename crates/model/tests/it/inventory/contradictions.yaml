cluster: prod
etcd:
  settings:
    heartbeat-interval: 500
    tls-min-version: TLS1.3
    tls-max-version: TLS1.2
hosts:
  - { name: node01, address: 10.0.0.1 }
  - { name: node02, address: 10.0.0.2 }
  - { name: node03, address: 10.0.0.3, etcd: { settings: { election-timeout: 2000 } } }
