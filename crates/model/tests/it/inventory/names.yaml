cluster: "prod/eu"
hosts:
  - { name: "node=1", address: 10.0.0.1 }
  - { name: "a,b", address: 10.0.0.2 }
  - { name: "$(reboot)", address: 10.0.0.3 }
  - { name: "it's", address: 10.0.0.4 }
  - { name: -x, address: 10.0.0.5 }
  - { name: controller, address: 10.0.0.6 }
  - { name: "a\nb", address: 10.0.0.7 }
  - { name: aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa, address: 10.0.0.8 }
