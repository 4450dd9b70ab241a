# How `etcd-ha repair` removes members whose data is lost. etcd adds no member while a voter is down.
name: repair-remove
plays:
  - name: Check the host
    tasks:
      - preflight: { replaces: true }

  - name: Prepare the release
    hosts: controller
    tasks: [fetch_release]

  # With it, a later run does not take an empty host for a new one.
  - name: Copy the release to the host
    tasks: [prepare_host, stage_release]

  - name: Remove the member
    mode: rolling
    tasks: [remove_member, retire_data]
