# What `etcd-ha stop --limit HOST` does: the quorum gate stands before the member.
name: stop-some
plays:
  - name: Stop, one member at a time
    mode: rolling
    tasks: [stop]
