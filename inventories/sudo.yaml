# Hosts without root log-in: commands run through sudo. Where it asks for a password, run with `--ask-become-pass`.
# The top-level keys apply to all hosts; a host can override each key.

cluster: staging

etcd:
  version: 3.6.18
  # Scripts on the hosts themselves may go on using http://127.0.0.1:2379.
  local_plaintext: true

ssh:
  user: ops
  # Users other than root go through sudo anyway; `become: doas` where that is installed.
  become: sudo
  identity: ~/.ssh/id_ed25519
  # Trust a host's key at the first connection, and refuse a changed key afterwards.
  host_key_checking: accept-new
  connect_timeout: 15s

hosts:
  - name: etcd-a
    address: 192.0.2.11
  - name: etcd-b
    address: 192.0.2.12
    # A bigger disk, mounted elsewhere.
    paths: { data: /data/etcd }
  - name: etcd-c
    address: 192.0.2.13
    # Reached through another address and port, and here root may log in.
    ssh: { address: 203.0.113.7, port: 2222, user: root, become: false }
