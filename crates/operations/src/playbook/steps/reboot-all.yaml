# What `etcd-ha reboot --all` does: as `reboot`, but hosts that booted a moment ago are not left out.
name: reboot-all
plays:
  - name: Reboot, one host at a time
    mode: rolling
    tasks:
      - reboot: { all: true }

  - name: Check health
    hosts: controller
    tasks: [health]
