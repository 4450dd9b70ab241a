# The same as `certs` with `--allow-outage`, for members that cannot restart one after the other: their CA has expired, they are two, or
# they accept no certificate that the controller has.
name: certs-outage
plays:
  - name: Prepare release and certificates
    hosts: controller
    tasks: [fetch_release, certificates]

  - name: Copy files to the hosts
    mode: parallel
    tasks: [preflight, prepare_host, stage_release, stage_config]

  - name: Stop every member
    mode: parallel
    tasks: [stop]

  - name: Start with the new files
    mode: rolling
    tasks: [activate, restart]

  - name: Update the backup job
    mode: parallel
    tasks:
      - schedule_backups: { optional: true }

  - name: Check health
    hosts: controller
    tasks: [health]
