# The releases of etcd that etcd-ha knows.
#
# Sources: etcd's release announcements up to December 2026, the upgrade guides of 3.5 to 3.7, the operations guide ("Data
# inconsistency"), the changelogs, and the announcement on zombie members of 2025.
# `packaging/check-releases` fails if etcd has published a later release than those listed here.
#
# For each minor version:
#   newest       the newest known release; later ones are supported, too
#   end_of_life  there are no fixes after this month
#   first        earlier releases are refused, because of `why_first`
#   before_next  `least` is required before the next minor version. An upgrade from a release before `advised` makes a stopover first.
#   defects      each with the first release that does not have it
#   never_fixed  defects that the last release still has, since the minor version has reached its end of life
#   safe_defrag  earlier releases are not defragmented, since a crash during that can corrupt data
#   safe_unattended_defrag  earlier releases do not defragment themselves, since a snapshot that arrives meanwhile can corrupt data

# The month of the newest entry.
as_of: { year: 2026, month: 12 }

# The version for new clusters, and the one that `init` writes: the newest release of the middle one of the three series that etcd
# maintains.
default: 3.6.18

series:
  - newest: 3.4.45
    end_of_life: June 2026
    safe_defrag: 3.4.22
    safe_unattended_defrag: 3.4.38
    defects:
      3.4.22: a crash during defragmentation can corrupt data
      3.4.38: defragmenting a member that receives a snapshot can corrupt its data
      3.4.42: nested transactions and several other calls bypass the permission checks
      3.4.44: a write in a transaction can read keys without permission
    never_fixed:
      - users can watch keys without permission, and TLS handshakes without end can block a member
      - an alarm turns some permission checks off
      - a permission for one key also opens all later keys, and a power cut after a defragmentation can lose writes

  - newest: 3.5.37
    first: 3.5.3
    why_first: 3.5.0 to 3.5.2 can corrupt data when a member is killed under load
    # 3.5.26 writes the members into the store from which 3.6 reads them, and 3.5.32 can verify that.
    before_next: { least: 3.5.26, advised: 3.5.32 }
    safe_defrag: 3.5.6
    safe_unattended_defrag: 3.5.23
    defects:
      3.5.6: a crash during defragmentation can corrupt data
      3.5.14: a crash during compaction can decrease the revision
      3.5.17: a transaction can be applied in part
      3.5.23: defragmenting a member that receives a snapshot can corrupt its data
      3.5.24: members that were learners can prevent the upgrade to 3.6
      3.5.26: removed members can come back with the upgrade to 3.6
      3.5.28: nested transactions and several other calls bypass the permission checks
      3.5.30: a write in a transaction can read keys without permission, and no member can be added to five while one of them is down
      3.5.33: users can watch keys without permission, and TLS handshakes without end can block a member
      3.5.35: a power cut can ruin a member that has just received a snapshot, and hashing can race with that snapshot
      3.5.36: an alarm turns some permission checks off, a leader that removed itself can serve stale reads, and `--force-new-cluster` can ruin a member
      3.5.37: a permission for one key also opens all later keys, and a power cut after a defragmentation can lose writes

  - newest: 3.6.18
    safe_unattended_defrag: 3.6.5
    before_next: { least: 3.6.11, advised: 3.6.11 }
    defects:
      3.6.5: defragmenting a member that receives a snapshot can corrupt its data
      3.6.9: nested transactions and several other calls bypass the permission checks
      3.6.11: a write in a transaction can read keys without permission, and no member can be added to five while one of them is down
      3.6.14: users can watch keys without permission, and TLS handshakes without end can block a member
      3.6.15: a power cut can ruin a member that has just received a snapshot
      3.6.16: hashing can race with a received snapshot
      3.6.17: the option `--force-new-cluster` can ruin a member
      3.6.18: a permission for one key also opens all later keys, and a power cut after a defragmentation can lose writes

  - newest: 3.7.5
    defects:
      3.7.1: users can watch keys without permission, and TLS handshakes without end can block a member
      3.7.3: replication is slower, and hashing can race with a received snapshot
      3.7.4: old v2 entries in the log cause a panic, and `--force-new-cluster` can ruin a member
      3.7.5: a permission for one key also opens all later keys, and a power cut after a defragmentation can lose writes
