# Five members tolerate the failure of two. Hosts are given by IPv4 address, IPv6 address and DNS name.

cluster: core

etcd:
  version: 3.6.18
  settings:
    quota-backend-bytes: 8GiB
    # Compare the members' data now and then, and raise an alarm where it differs; a member whose data
    # differs at its start does not start.
    corrupt-check-time: 24h
    feature-gates: InitialCorruptCheck=true,CompactHashCheck=true

# A mirror in the data centre; archives that do not match these digests are refused.
release:
  url: https://mirror.example.net/etcd/v{version}/etcd-v{version}-linux-{arch}.tar.gz
  sha256:
    amd64: 2f1c0f2e3b5d4a69788796a5b4c3d2e1f00f1e2d3c4b5a69788796a5b4c3d2e1
    arm64: 9e8d7c6b5a49382716051423324150ff6e7d8c9bab0a1928374655647382910f

pki:
  # Short-lived certificates, renewed by the nightly run.
  leaf_lifetime: 90d
  renew_before: 30d

ssh:
  user: root
  identity: [~/.ssh/id_ed25519, ~/.ssh/id_rsa]

hosts:
  - { name: core-1, address: 198.51.100.1 }
  - { name: core-2, address: 198.51.100.2 }
  # Without brackets; quotes keep the colons.
  - { name: core-3, address: "2001:db8::3" }
  # Names by which clients call the member, and addresses from which it connects, go into its certificates.
  - name: core-4
    address: core-4.example.net
    extra_names: [etcd.example.net, 198.51.100.4]
  # A machine that runs something else on the usual ports, and needs other folders.
  - name: core-5
    address: 198.51.100.5
    ssh: { port: 2222 }
    paths: { install: /srv/etcd, data: /srv/etcd-data, bin: /srv/bin }
    etcd:
      client_port: 12379
      peer_port: 12380
      settings: { listen-metrics-urls: "http://198.51.100.5:9379" }
