# How `etcd-ha repair` removes members whose data is lost or wrong. etcd adds no member while a voter is down, and refuses writes while
# one has wrong data.
name: repair-remove
plays:
  - name: Remove the member
    mode: rolling
    tasks: [remove_member, retire_data]
