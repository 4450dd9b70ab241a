# How `etcd-ha certs renew`, `revoke` and `rotate-ca` bring the PKI folder's files to the members. These keep their version and settings.
name: certs
plays:
  - name: Prepare release and certificates
    hosts: controller
    tasks: [fetch_release, certificates]

  # A member that only gets new certificates of its own needs no restart.
  - name: Copy files to the hosts
    mode: parallel
    tasks: [preflight, prepare_host, stage_release, stage_config, activate_certificates]

  # Only with `backup.client`: the job gets its new certificate before the members refuse the old one.
  - name: Update the backup job
    mode: parallel
    tasks:
      - schedule_backups: { optional: true }

  # etcd reads its CAs only when it starts. A restart also closes the connections of a revoked client.
  - name: Apply changes, one member at a time
    mode: rolling
    tasks: [activate, restart]

  - name: Check health
    hosts: controller
    tasks: [health]
