# One member, for development: there is nothing to fail over to, and a warning says so.

cluster: dev

hosts:
  - { name: dev01, address: 192.0.2.10 }
