# What `etcd-ha stop` does: all members are stopped at once, and nobody can read or write until
# `etcd-ha start`. A reboot starts a member, too, as after `systemctl stop`.
name: stop
plays:
  - name: Stop every member
    mode: parallel
    tasks: [stop]
