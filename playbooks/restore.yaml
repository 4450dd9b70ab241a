# What `etcd-ha restore` and `etcd-ha recover` do once they have verified the data. Each host notes how far it has come, so the next
# run goes on from there.
name: restore
plays:
  - name: Check the hosts
    tasks: [check_restore]

  - name: Check the network, prepare the files
    hosts: controller
    tasks:
      - firewall
      - check_peers
      - fetch_release
      - certificates
      - restrict_users: { only_read_passwords: true }

  # The old cluster still serves.
  - name: Restore beside the current data
    tasks: [prepare_host, stage_release, stage_config, keep_found, stage_data]

  # Only if a host could not raise the raft index.
  - name: Give all hosts the same raft index
    tasks: [stage_data]

  - name: Take a last snapshot
    hosts: controller
    tasks:
      - snapshot: { before: restore }

  # The uploads took time, in which a lost quorum may have come back.
  - name: Check the hosts again
    tasks: [check_restore]

  - name: Look for writes since the copy
    hosts: controller
    tasks: [check_logs]

  - name: Note the hosts that are left out
    hosts: controller
    tasks:
      - leave_out: { only_note: true }

  - name: Disable the hosts that are left out
    hosts: controller
    tasks: [leave_out]

  - name: Stop all members
    tasks: [stop_for_swap]

  - name: Look for writes up to the stop
    hosts: controller
    tasks: [check_logs]

  # Clients cannot reach the members yet.
  - name: Start with the restored data
    tasks: [swap_data, start_restored]

  - name: Compare the members with the backup
    hosts: controller
    tasks: [verify_restore]

  - name: Take away the access that the inventory lacks
    hosts: controller
    tasks: [restrict_users]

  - name: Open to clients
    tasks: [open_fence, start_restored]

  - name: Close unused ports
    hosts: controller
    tasks:
      - firewall: { close: unused }

  # Only for a survivor that stays alone, whose data has not left its host.
  - name: Save the survivor's data, and compare its hash
    hosts: controller
    tasks: [compare_with_copy]

  - name: Schedule backups
    tasks:
      - schedule_backups: { optional: true }

  - name: Finish
    tasks: [finish_restore]
