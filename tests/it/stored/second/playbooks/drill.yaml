# What `etcd-ha drill` does: the leader is killed and started again. The quorum gate stands before it.
name: drill
plays:
  - name: Kill the leader, and start it again
    hosts: leader
    mode: rolling
    tasks: [crash]

  - name: Check health
    hosts: controller
    tasks: [health]
