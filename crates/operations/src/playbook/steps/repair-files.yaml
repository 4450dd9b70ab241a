# How `etcd-ha repair` gives members their files back: certificates, configuration, unit and release, in the version and with the settings
# that they had.
name: repair-files
plays:
  - name: Prepare release and certificates
    hosts: controller
    tasks: [fetch_release, certificates]

  - name: Check the hosts
    mode: parallel
    tasks: [preflight]

  # A member that only lacks valid certificates needs no restart.
  - name: Copy files to the hosts
    mode: parallel
    tasks: [prepare_host, stage_release, stage_config, activate]

  - name: Start with these files
    mode: rolling
    tasks: [activate, restart]

  # Only after a revocation. etcd checks a certificate when a connection begins, and never again.
  - name: Close the clients' connections
    mode: parallel
    tasks: [close_connections]
