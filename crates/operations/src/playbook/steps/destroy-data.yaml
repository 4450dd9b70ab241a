# What `etcd-ha destroy --data` does: the members are stopped for good, and their files and data are deleted.
name: destroy-data
plays:
  - name: Check ownership, take a snapshot
    hosts: controller
    tasks:
      - check_owner: { data: true }
      - snapshot: { before: destroy }

  # All at once, so that a host that cannot be reached does not keep the others from being finished.
  - name: Delete members and data
    mode: parallel
    tasks:
      - schedule_backups: { remove: true }
      - remove_member_files: { data: true }

  - name: Close the ports
    hosts: controller
    tasks:
      - firewall: { close: all }
