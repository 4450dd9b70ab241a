cluster: prod
release: { url: 'https://mirror.example/{release}/a b.tar.gz' }
hosts:
  - { name: node01, address: 10.0.0.1 }
  - { name: node02, address: 10.0.0.2 }
  - { name: node03, address: 10.0.0.3 }
