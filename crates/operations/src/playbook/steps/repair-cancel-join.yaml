# How `etcd-ha repair` removes a member that never started. Its address may be wrong, so no task runs on that host.
name: repair-cancel-join
plays:
  - name: Remove the member from the cluster
    hosts: controller
    tasks:
      - leave_cluster
      - firewall: { close: unused }
