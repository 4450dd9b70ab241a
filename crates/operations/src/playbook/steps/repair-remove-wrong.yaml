# How `etcd-ha repair` removes a member with wrong data. Clients may read that data, or cannot write, so this does not wait for what
# only a new member needs.
name: repair-remove-wrong
plays:
  - name: Remove the member
    mode: rolling
    tasks: [remove_member, retire_data]
