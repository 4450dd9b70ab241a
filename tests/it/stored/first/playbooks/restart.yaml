# What `etcd-ha restart` does: every member is restarted once, one at a time, with what is in force on its
# host; those that are down are started first. The quorum gate stands before each member; the leader goes last
# and hands leadership over.
name: restart
plays:
  - name: Restart, one member at a time
    mode: rolling
    tasks:
      - hand_over_leadership: { always: true }
      - restart: { always: true }
      - wait_healthy

  - name: Verify
    hosts: controller
    tasks: [health]
