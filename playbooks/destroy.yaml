# What `etcd-ha destroy` does: the members are stopped for good, and their files are deleted. The data stays, and so does
# etcd.conf, which says whose it is: `etcd-ha deploy` continues with both.
name: destroy
plays:
  - name: Check ownership, take a snapshot
    hosts: controller
    tasks:
      - check_owner
      - snapshot: { before: destroy }

  # All at once, so that a host that cannot be reached does not keep the others from being finished.
  - name: Delete members and files
    mode: parallel
    tasks:
      - schedule_backups: { remove: true }
      - remove_member_files

  - name: Close the ports
    hosts: controller
    tasks:
      - firewall: { close: all }
