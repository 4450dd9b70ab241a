# How `etcd-ha certs renew`, `revoke` and `rotate-ca` bring the PKI folder's files to the members. These keep their version and settings.
name: certs
plays:
  - name: Prepare release and certificates
    hosts: controller
    tasks: [fetch_release, certificates]

  # A member that only gets new certificates of its own, or a longer revocation list, needs no restart.
  - name: Copy files to the hosts
    mode: parallel
    tasks: [preflight, prepare_host, stage_release, stage_config, activate_certificates]

  # Only with `backup.client`: the job gets its new certificate.
  - name: Update the backup job
    mode: parallel
    tasks:
      - schedule_backups: { optional: true }

  # etcd reads its CAs, and the path of its revocation list, only when it starts.
  - name: Apply changes, one member at a time
    mode: rolling
    tasks: [activate, restart]

  # Only after a revocation. etcd checks a certificate when a connection begins, and never again.
  - name: Close the clients' connections
    mode: parallel
    tasks: [close_connections]

  - name: Check health
    hosts: controller
    tasks: [health]
