# What `etcd-ha rollback` does on hosts that still have the files from before the last deploy: each member returns to its earlier
# binary, configuration, unit and certificates, whatever the inventory says.
name: rollback
plays:
  - name: Check the earlier files
    mode: parallel
    tasks: [check_previous]

  # Members that are down come first: the rollback may repair them. If a member does not become healthy with it, its host
  # returns to the files that it had before.
  - name: Roll back, one member at a time
    mode: rolling
    tasks:
      - activate_previous
      - move_member: { as_active: true }
      - restart

  - name: Check health
    hosts: controller
    tasks: [firewall, health]
