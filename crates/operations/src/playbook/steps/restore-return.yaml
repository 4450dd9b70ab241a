# What `etcd-ha restore --undo` does once clients had access to the restored data: the data from before is restored like a backup, so
# that the revision rises.
name: restore-return
plays:
  - name: Check the hosts
    tasks: [check_restore]

  - name: Check the network, prepare the files
    hosts: controller
    tasks: [firewall, check_peers, fetch_release, certificates]

  # The restored cluster still serves.
  - name: Restore beside the current data
    tasks: [prepare_host, stage_release, stage_config, stage_data]

  # Only if a host could not raise the raft index.
  - name: Give all hosts the same raft index
    tasks: [stage_data]

  - name: Take a last snapshot
    hosts: controller
    tasks:
      - snapshot: { before: restore }

  - name: Check the hosts again
    tasks: [check_restore]

  - name: Note the hosts that are left out
    hosts: controller
    tasks:
      - leave_out: { only_note: true }

  - name: Disable the hosts that are left out
    hosts: controller
    tasks: [leave_out]

  - name: Stop all members
    tasks: [stop_for_swap]

  # Clients cannot reach the members yet.
  - name: Start with the data from before
    tasks:
      - swap_back: { staged: true }
      - start_restored

  - name: Compare the members with that data
    hosts: controller
    tasks: [verify_restore]

  - name: Open to clients
    tasks: [open_fence, start_restored]

  - name: Schedule backups
    tasks:
      - schedule_backups: { optional: true }

  - name: Finish
    tasks: [finish_restore]
