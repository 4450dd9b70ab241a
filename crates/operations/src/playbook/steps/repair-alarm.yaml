# How `etcd-ha repair` has a cluster accept writes again, once the member with wrong data has left.
name: repair-alarm
plays:
  - name: Allow writes again
    hosts: controller
    tasks: [disarm_corrupt]
