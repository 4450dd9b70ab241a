# The same as `certs` with `--allow-outage`, for members that cannot restart one after the other: their CA has expired, they are two, or
# they accept no certificate that the controller has.
name: certs-outage
plays:
  - name: Prepare release and certificates
    hosts: controller
    tasks: [fetch_release, certificates]

  - name: Copy files to the hosts
    mode: parallel
    tasks: [preflight, prepare_host, stage_release, stage_config, keep_found]

  # No host waits for another, so the cluster is back as soon as a quorum is.
  - name: Restart all members at once
    mode: parallel
    tasks:
      - stop
      - activate_certificates: { stopped: true }
      - start

  # Only after an interrupted run.
  - name: Confirm earlier changes
    mode: rolling
    tasks: [activate, restart]

  - name: Update the backup job
    mode: parallel
    tasks:
      - schedule_backups: { optional: true }

  - name: Check health
    hosts: controller
    tasks: [health]
