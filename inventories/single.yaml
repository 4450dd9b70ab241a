# One member, for development: there is nothing to fail over to, and a warning says so.

cluster: dev

etcd:
  version: 3.6.18

hosts:
  - { name: dev01, address: 192.0.2.10 }
