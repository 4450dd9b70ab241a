# What `etcd-ha restore --undo` does if it need not or cannot raise the revision: all hosts return to the data and the files from
# before the last restore, finished or not.
name: restore-undo
plays:
  - name: Check the hosts
    tasks: [check_restore]

  # Only if clients had access to the restored data.
  - name: Take a last snapshot
    hosts: controller
    tasks:
      - snapshot: { before: restore }

  - name: Note the hosts that are left out
    hosts: controller
    tasks:
      - leave_out: { only_note: true }

  - name: Disable the hosts that are left out
    hosts: controller
    tasks: [leave_out]

  - name: Stop the restored members
    tasks: [stop_for_swap]

  - name: Readmit the hosts that were left out
    hosts: controller
    tasks: [readmit_left_out]

  - name: Start with the data from before
    tasks: [swap_back]

  - name: Wait for the members
    hosts: controller
    tasks: [verify_restore]
