cluster: prod
etcd:
  settings:
    listen-metrics-urls: http://127.0.0.1:9
  metrics: { port: 2380, scheme: httpss }
hosts:
  - { name: node01, address: 192.0.2.1 }
  - { name: node02, address: 192.0.2.2, etcd: { settings: { listen-metrics-urls: "http://127.0.0.1:8" } } }
