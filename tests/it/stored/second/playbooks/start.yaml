# What `etcd-ha start` does: members that are down are started with the active files.
name: start
plays:
  # All at once, since no member becomes ready without a quorum. The play ends once they are healthy.
  - name: Start the members that are down
    mode: parallel
    tasks: [start]

  - name: Check health
    hosts: controller
    tasks: [health]
