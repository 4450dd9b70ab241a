cluster: prod
etcd:
  version: 3.6.14
  settings:
    heartbeat-intervall: 100
    enable-v2: true
    proxy: "on"
    logger: capnslog
    initial-cluster: a=b
    cert-file: /x.pem
    pre-vote: maybe
    max-wals: { a: 2 }
    quota-backend-bytes: 8GB
    auth-token: "a\nETCD_NAME=b"
    feature-gates: InitialCoruptCheck=true
    not-an-option: 1
    debug: true
hosts:
  - { name: node01, address: 10.0.0.1, etcd: { settings: { data-dir: /x } } }
