# How `etcd-ha repair` moves a member whose host has lost its address to the address in the inventory.
name: repair-address
plays:
  - name: Check the host
    mode: parallel
    tasks: [preflight]

  - name: Open the ports, prepare release and certificates
    hosts: controller
    tasks: [firewall, fetch_release, certificates]

  - name: Copy files to the host
    mode: parallel
    tasks: [prepare_host, stage_release, stage_config]

  - name: Leave the old address
    mode: rolling
    tasks: [move_member, stop]

  # Outside of a turn, there is no rollback to the files with the old address.
  - name: Activate the files
    mode: parallel
    tasks: [activate]

  - name: Start at the new address
    mode: rolling
    tasks: [activate, restart]

  # A single member has to run before its member list can change.
  - name: Correct the member list
    mode: rolling
    tasks: [move_member]
