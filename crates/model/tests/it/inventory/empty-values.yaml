cluster: ''
ssh: { user: '' }
hosts:
  - { name: node01, address: 10.0.0.1 }
