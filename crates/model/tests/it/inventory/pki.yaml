cluster: prod
pki:
  ca_cert: ./ca.pem
  ca_lifetime: 1000h
  leaf_lifetime: 30m
  renew_before: 5M
  subject: { country: China, state: " x", locality: "", organization: aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa }
hosts:
  - { name: node01, address: 10.0.0.1 }
  - { name: node02, address: 10.0.0.2 }
  - { name: node03, address: 10.0.0.3 }
