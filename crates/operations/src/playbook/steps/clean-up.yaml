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

  # Only for a change that is not confirmed, and for a member that the others were told to call at a new address.
  - name: Roll back, one member at a time
    mode: rolling
    tasks:
      - activate_previous
      - move_member: { as_active: true }
      - restart

  - name: Check health
    hosts: controller
    tasks:
      - firewall: { close: unused }
      - health
