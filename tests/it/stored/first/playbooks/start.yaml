# What `etcd-ha start` does: members that do not run are started with what is in force on their hosts.
name: start
plays:
  # Not blocking: no member is ready before there is a quorum. All at once, so that a host that is off does not keep
  # the others from forming one.
  - name: Start the members that do not run
    mode: parallel
    tasks:
      - start: { in_force: true }

  - name: Wait until every member is healthy
    mode: parallel
    tasks: [wait_healthy]

  - name: Verify
    hosts: controller
    tasks: [health]
