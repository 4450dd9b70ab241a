cluster: prod
ssh:
  address: 10.0.0.9
  user: "ops'; reboot"
  connect_timeout: 100ms
  keepalive: 2d
  identity: [~other/.ssh/id, ""]
  host_key_checking: accept_now
hosts:
  - { name: node01, address: 10.0.0.1 }
  - { name: node02, address: 10.0.0.2 }
  - { name: node03, address: 10.0.0.3 }
