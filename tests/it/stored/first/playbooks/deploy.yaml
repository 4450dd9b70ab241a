# What `etcd-ha deploy` does. Copy it, add steps of your own, and run it with
# `etcd-ha deploy --playbook mine.yaml` or `etcd-ha run mine.yaml`.
#
# A play begins only if no host failed in the one before; within a parallel play the other hosts
# finish. Every task looks first and does nothing where nothing is to be done.
name: deploy
plays:
  - name: Look at every host
    mode: parallel
    tasks: [preflight]

  # Before anything is made or started: every host has to reach every other's peer port.
  - name: Check that the hosts reach each other
    hosts: controller
    tasks: [check_peers]

  - name: Fetch the release and make the certificates
    hosts: controller
    tasks: [fetch_release, certificates]

  # Only if members run another version than they are to run. A member whose data is not that of the
  # others stops everything; the snapshot is the way back that etcd itself does not have.
  - name: Compare the members and take a snapshot if the version changes
    hosts: controller
    tasks: [compare_members, snapshot]

  # Big, slow and harmless: nothing of it is in force yet.
  - name: Stage binaries, certificates and units
    mode: parallel
    tasks: [prepare_host, stage_release, stage_certificates, stage_config]

  # A member that runs is left alone here: its turn comes in the rolling play below.
  - name: Put the staged files in force where no member runs yet
    mode: parallel
    tasks: [activate]

  # Not blocking: no member is ready before there is a quorum.
  - name: Start the members that do not run yet
    mode: sequence
    tasks: [start]

  # A member that does well with a change that an interrupted run left unconfirmed keeps it.
  - name: Wait until every member is healthy
    mode: parallel
    tasks: [wait_healthy, confirm]

  # From here on a member that loses its disk can never form an empty cluster: its
  # initial-cluster-state becomes `existing`. etcd ignores it while it has data, so nothing restarts.
  - name: Record that the cluster exists
    mode: parallel
    tasks: [record_cluster]

  # Down a minor version only with `--allow-downgrade`, and by etcd's own procedure.
  - name: Have the cluster agree on a downgrade if members go down a minor version
    hosts: controller
    tasks: [downgrade]

  # The quorum gate stands before each member; the leader goes last. A member that does not come up
  # healthy gets back what it had before; `confirm` ends that.
  - name: Take over changes, one member at a time
    mode: rolling
    tasks: [hand_over_leadership, activate, restart, wait_healthy, confirm]

  - name: Verify
    hosts: controller
    tasks: [health]
