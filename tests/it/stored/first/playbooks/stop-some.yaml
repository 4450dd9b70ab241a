# What `etcd-ha stop --limit HOST` does: the quorum gate stands before each of the members.
name: stop-some
plays:
  - name: Stop, one member at a time
    mode: rolling
    tasks:
      - hand_over_leadership: { always: true }
      - stop
