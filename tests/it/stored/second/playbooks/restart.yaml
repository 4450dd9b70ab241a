# What `etcd-ha restart` does: every member is restarted once, one at a time, with the active files. Members that are down are
# started first. The quorum gate stands before each member, and the leader goes last.
name: restart
plays:
  - name: Restart, one member at a time
    mode: rolling
    tasks:
      - restart: { always: true }

  - name: Check health
    hosts: controller
    tasks: [health]
