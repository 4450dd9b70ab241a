# What `etcd-ha replace HOST` does: a member whose data is gone or damaged is removed, and a new one gets the data from the others.
name: replace
plays:
  - name: Check the host
    mode: parallel
    tasks:
      - preflight: { replaces: true }

  - name: Connect members at their former addresses
    mode: sequence
    tasks: [former_addresses]

  - name: Check the network between the hosts
    hosts: controller
    tasks: [firewall, check_peers]

  - name: Prepare release and certificates
    hosts: controller
    tasks: [fetch_release, certificates]

  - name: Copy files to the host
    mode: parallel
    tasks: [prepare_host, stage_release, stage_config]

  # The member joins without a vote, and gets one once it has all data.
  - name: Replace the member
    mode: rolling
    tasks: [remove_member, retire_data, add_member, activate, restart, promote_member]

  - name: Schedule backups
    mode: parallel
    tasks:
      - schedule_backups: { optional: true }

  - name: Check health
    hosts: controller
    tasks: [disarm_corrupt, health]
