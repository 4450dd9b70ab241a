# What `etcd-ha remove HOST --forget` does: `status` stops looking for a host that a restore left out, and that is gone for good.
name: remove-forget
plays:
  - name: Forget the host
    hosts: controller
    tasks:
      - forget_left_out: { gone: true }
      - firewall: { close: unused }
