# Gives the members new certificates of their own, or a longer revocation list. etcd reads both at each handshake, so no member restarts.
name: certs-in-place
plays:
  - name: Prepare release and certificates
    hosts: controller
    tasks: [fetch_release, certificates]

  - name: Update certificates and revocations
    mode: parallel
    tasks: [preflight, stage_release, stage_config, activate_certificates]
