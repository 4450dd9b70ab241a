# Three members with RSA certificates, a subject of their own, and all files under one folder.
# docs/production.md has an inventory with backups, authentication and a firewall.
# `etcd-ha deploy -i inventories/prod.yaml` brings the cluster up, and is safe to run again.

# Names the cluster and its token. The PKI folder is named after this file: inventories/prod.pki.
cluster: prod

etcd:
  version: 3.6.18
  # Any option of etcd by its flag name; a typo or an option of another version is refused.
  settings:
    # Milliseconds. Heartbeat: about the round trip between members. Election: ten round trips at
    # least, and five heartbeats at least.
    heartbeat-interval: 100
    election-timeout: 1000
    # Writes are refused beyond this size until space is freed; etcd advises 8GiB at most.
    quota-backend-bytes: 8GiB

# The CA and all certificates are made on the controller; the CA's key never leaves it.
pki:
  key: rsa-2048
  # Ten years. Certificates are renewed by a deploy within the last 30 days.
  ca_lifetime: 87600h
  leaf_lifetime: 87600h
  renew_before: 30d
  subject:
    country: DE
    locality: Berlin
    organization: example

ssh:
  user: root

# On every host. The data folder is etcd's alone: keep it on a fast disk, apart from the rest.
paths:
  install: /app/etcd
  config: /app/etcd/config
  bin: /app/etcd/bin
  data: /app/etcddata

# Three members tolerate the failure of one.
hosts:
  - { name: node01, address: 10.19.0.55 }
  - { name: node02, address: 10.19.0.56 }
  - { name: node03, address: 10.19.0.57 }
