# What `etcd-ha rollback` does after a deploy that has failed without a lasting change of a member.
name: clean-up
plays:
  - name: Check the earlier files
    mode: parallel
    tasks: [check_previous]

  - name: Delete staged files
    mode: parallel
    tasks: [delete_staged]

  - name: Open the earlier ports
    hosts: controller
    tasks: [firewall]

  # The command limits this play to the hosts whose last change is not confirmed. No other member is restarted or started.
  - name: Roll back, one member at a time
    mode: rolling
    tasks:
      - activate_previous
      - move_member: { as_active: true }
      - restart

  # Only if the others were told to call a member at a new address.
  - name: Reset peer URLs
    mode: rolling
    tasks:
      - move_member: { as_active: true }

  - name: Check health
    hosts: controller
    tasks:
      - firewall: { close: unused }
      - health
