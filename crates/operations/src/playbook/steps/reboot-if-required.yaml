# What `etcd-ha reboot --if-required` does: as `reboot`, but only hosts whose updates need it.
name: reboot-if-required
plays:
  - name: Reboot, one host at a time
    mode: rolling
    tasks:
      - reboot: { if_required: true }

  - name: Check health
    hosts: controller
    tasks: [health]
