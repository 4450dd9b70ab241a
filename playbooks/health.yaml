# Waits until all members are healthy, and compares their data. `etcd-ha repair` ends with it.
name: health
plays:
  - name: Check health
    hosts: controller
    tasks: [health]
