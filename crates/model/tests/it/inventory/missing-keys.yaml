etcd:
  version: 3.5.16
hosts:
  - ssh: { port: 22 }
  - {}
