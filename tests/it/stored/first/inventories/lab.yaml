# The lab of three hosts that `make demo` and the tests bring up on this machine.

cluster: lab

etcd:
  version: 3.5.16
  settings:
    quota-backend-bytes: 512MiB

# The lab makes release archives of its own, with a SHA256SUMS beside each.
release:
  url: file:///var/tmp/etcd-ha-lab/releases/v{version}/etcd-v{version}-linux-{arch}.tar.gz

ssh:
  user: root
  identity: /var/tmp/etcd-ha-lab/0/id_ed25519
  known_hosts: [/var/tmp/etcd-ha-lab/0/known_hosts]

hosts:
  - { name: node01, address: 10.19.0.55 }
  - { name: node02, address: 10.19.0.56 }
  - { name: node03, address: 10.19.0.57 }
