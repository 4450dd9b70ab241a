cluster: prod
playbook: x
etcd: { versoin: 3.5.16 }
ssh: { usr: root, keepalives: 5s }
paths: { binary: /usr/bin }
hosts:
  - { name: node01, adress: 10.0.0.1, Port: 22, ssh: { becom: true }, etcd: { version: 3.5.16 } }
