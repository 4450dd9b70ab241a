cluster: "a\e[31mb\nc"
hosts:
  - { name: "n\u009b1", address: 10.0.0.1 }
