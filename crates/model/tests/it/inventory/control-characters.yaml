cluster: "a\e[31mb\nc"
# [2J and more
hosts:
  - { name: node01, address: 10.0.0.1 }
