cluster: prod
auth: { user: root, password: not for the terminal }
hosts:
  - { name: node01, address: 10.0.0.1 }
