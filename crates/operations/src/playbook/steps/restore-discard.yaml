# What `etcd-ha restore --discard-old` does.
name: restore-discard
plays:
  - name: Delete the data that was put aside
    tasks: [discard_old_data]
