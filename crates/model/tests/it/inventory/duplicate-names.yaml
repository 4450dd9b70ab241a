cluster: prod
hosts:
  - { name: node01, address: 10.0.0.1 }
  - { name: node01, address: 10.0.0.2 }
  - { name: NODE01, address: 10.0.0.3 }
