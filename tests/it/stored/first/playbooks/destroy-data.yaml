# What `etcd-ha destroy --data` does: the cluster is stopped for good, and what was put on the hosts is deleted, its
# data, too.
name: destroy-data
plays:
  # Of all hosts, before any is touched. A snapshot is refused for want of a member that gives one.
  - name: Check that all of it is this cluster's, and take a snapshot
    hosts: controller
    tasks:
      - check_owner: { data: true }
      - snapshot: { always: true }

  # Every host by itself, so that one that is off keeps no other from being finished.
  - name: Stop every member for good and delete its files and its data
    mode: parallel
    tasks:
      - remove_member_files: { data: true }
