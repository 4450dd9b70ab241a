cluster: prod
hosts:
  - { name: node01, address: 10.0.0.1, ssh: { address: 203.0.113.7 } }
  - { name: node02, address: 10.0.0.2, ssh: { address: 203.0.113.7 } }
  - { name: node03, address: 10.0.0.3, ssh: { address: 203.0.113.7, port: 2222 } }
