# What `etcd-ha deploy` does. Copy it, add steps of your own, and run it with
# `etcd-ha deploy --playbook mine.yaml` or `etcd-ha playbook run mine.yaml`.
#
# A play begins only if no host failed in the one before. Every task checks first, and changes only what differs.
name: deploy
plays:
  - name: Check the hosts
    mode: parallel
    tasks: [preflight, check_backup_job]

  # After hosts got other addresses, the members may have no quorum to learn them. It takes routes to the former ones, for this run.
  - name: Connect members at their former addresses
    mode: sequence
    tasks: [former_addresses]

  - name: Check the network between the hosts
    hosts: controller
    tasks: [firewall, check_peers]

  - name: Prepare release and certificates
    hosts: controller
    tasks: [fetch_release, certificates]

  # Only if the version changes. The snapshot is the way back that etcd itself does not have.
  - name: Compare members, take a snapshot
    hosts: controller
    tasks:
      - compare_members
      - snapshot: { before: upgrade }

  # The members do not use any of these files yet.
  - name: Copy files to the hosts
    mode: parallel
    tasks: [prepare_host, stage_release, stage_config]

  # A host with data has a member, even if it is down. Its turn comes in the rolling play below. Only before the next minor version,
  # it starts once more with its own.
  - name: Activate and start
    mode: parallel
    tasks:
      - activate
      - start: { new: true }

  # Only with `--allow-downgrade`.
  - name: Agree on a downgrade
    hosts: controller
    tasks: [downgrade]

  # Only before the next minor version, which may not understand older entries of the raft log.
  - name: Prepare the write-ahead logs
    hosts: controller
    tasks: [take_raft_snapshots]

  # The quorum gate stands before each member, and the leader goes last. A member that does not become healthy returns to the
  # files from before. New hosts of an existing cluster join here, too: first without a vote, then with one.
  - name: Apply changes, one member at a time
    mode: rolling
    tasks: [add_member, move_member, activate, former_addresses, restart, promote_member]

  - name: Leave the former addresses
    mode: parallel
    tasks: [former_addresses]

  # Only after a revocation. etcd checks a certificate when a connection begins, and never again.
  - name: Close the clients' connections
    mode: parallel
    tasks: [close_connections]

  # Only after a full database got a higher quota. A backup job that fails must not hold this up.
  - name: Allow writes again
    hosts: controller
    tasks: [disarm_alarm]

  - name: Schedule backups
    mode: parallel
    tasks: [schedule_backups]

  - name: Check health
    hosts: controller
    tasks:
      - firewall: { close: unused }
      - health
