# What `etcd-ha rollback` does: every member returns to the binary, configuration, unit and certificates from before its last
# change, whatever the inventory says.
name: rollback
plays:
  # Members that are down come first: the rollback may repair them. If a member does not become healthy with it, its host
  # returns to the files that it had before.
  - name: Roll back, one member at a time
    mode: rolling
    tasks: [activate_previous, restart]

  - name: Check health
    hosts: controller
    tasks: [firewall, health]
