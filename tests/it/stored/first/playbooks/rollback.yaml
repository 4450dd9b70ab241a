# What `etcd-ha rollback` does: every member goes back to the binary, configuration, unit and certificates
# that were in force before its last change. The inventory is not asked what they should be.
name: rollback
plays:
  # Members that are down come first: to go back may be what repairs them. A member that does not come up
  # gets back what it had before this, too.
  - name: Go back, one member at a time
    mode: rolling
    tasks:
      - activate_previous
      - hand_over_leadership: { in_force: true }
      - restart: { in_force: true }
      - wait_healthy
      - confirm

  - name: Verify
    hosts: controller
    tasks: [health]
