# What `etcd-ha restore --undo` does after a restore that stopped no member. The restore before it can be undone again then.
name: restore-cancel
plays:
  - name: Check the hosts
    tasks: [check_restore]

  - name: Readmit the hosts that were left out
    hosts: controller
    tasks: [readmit_left_out]

  - name: Delete the staged data
    tasks: [swap_back]
