# What `etcd-ha rollback` does if the earlier settings also have other ports, addresses, firewall rules or backups.
name: earlier-spec
plays:
  - name: Check the earlier files
    mode: parallel
    tasks: [check_previous]

  - name: Open the earlier ports
    hosts: controller
    tasks: [firewall]

  # Only on hosts whose members keep their files.
  - name: Record the earlier settings
    mode: parallel
    tasks:
      - activate_previous: { spec_only: true }

  - name: Roll back, one member at a time
    mode: rolling
    tasks:
      - activate_previous
      - move_member: { as_active: true }
      - restart

  - name: Schedule backups
    mode: parallel
    tasks:
      - schedule_backups: { optional: true }

  - name: Check health
    hosts: controller
    tasks:
      - firewall: { close: unused }
      - health
