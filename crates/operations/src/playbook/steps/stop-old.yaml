# What `etcd-ha upgrade --allow-outage` does first to an adopted cluster of etcd 3.1 or 3.2. A restore of the newest member's data follows.
name: stop-old
plays:
  - name: Check the hosts
    tasks:
      - preflight: { any_version: true }

  - name: Prepare release and certificates
    hosts: controller
    tasks: [firewall, check_peers, fetch_release, certificates]

  # The members still serve.
  - name: Copy files to the hosts
    tasks: [prepare_host, stage_release, stage_config, keep_found]

  # Only then does a member's log have every write that the cluster has acknowledged.
  - name: Stop all members
    tasks: [stop_found]
