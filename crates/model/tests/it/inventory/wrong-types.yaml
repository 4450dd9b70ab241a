cluster: [a, b]
etcd: 3.5.16
release: { url: {} }
pki: { key: rsa2084, renew_before: 30 }
ssh: { become: su, port: 70000, identity: { a: b }, host_key_checking: ask }
hosts:
  node01: [10.0.0.1]
