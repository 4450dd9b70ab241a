# What `etcd-ha reboot` does: one host after the other, behind the quorum gate, the leader's host last. The next one follows once the
# member before it is healthy. Hosts that booted less than an hour ago are left out, so an interrupted run continues.
name: reboot
plays:
  - name: Reboot, one host at a time
    mode: rolling
    tasks:
      - reboot: {}

  - name: Check health
    hosts: controller
    tasks: [health]
