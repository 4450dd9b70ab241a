# What `etcd-ha maintain` does: it frees space in the database. No member is restarted, and no file of the inventory is deployed.
name: maintain
plays:
  # Only if nothing else compacts it, or the database is full.
  - name: Compact the history
    hosts: controller
    tasks: [compact]

  # The gate stands before each member. The leader goes last, and hands over its leadership first.
  - name: Defragment, one member at a time
    mode: rolling
    tasks: [defragment]

  - name: Allow writes again
    hosts: controller
    tasks:
      - disarm_alarm: { in_force: true }

  - name: Check health
    hosts: controller
    tasks: [health]
