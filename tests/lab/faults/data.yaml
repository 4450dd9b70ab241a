letter: N
title: Data
rows:
  - id: N01
    fault: a snapshot is incomplete or damaged
    tested_by: ["backups::a_backup_is_proven_and_a_bad_one_is_refused"]
  - id: N02
    fault: the snapshot before an upgrade cannot be taken
    cases:
      - id: N02
        fault: the controller has no space for the snapshot before an upgrade
        scene: outdated
        set:
          - inventory: { from: "version: 3.5.16", to: "version: $NEWEST" }
          - here: "mkdir -p state/etcd-ha/lab/snapshots; mount -t tmpfs -o size=4k,mode=700 tmpfs state/etcd-ha/lab/snapshots"
        command: deploy
        exit: 1
        says: ["stopped at `", "No space left on device"]
        untouched: [pids, pki, operator_files]
        heal: [here: umount state/etcd-ha/lab/snapshots]
        then: { command: deploy }
    tested_by: ["snapshots::an_incomplete_snapshot_is_not_kept"]
  - id: N03
    fault: a snapshot is restored over existing data
    tested_by: ["restore::a_restore_goes_on_after_a_kill_at_each_step"]
  - id: N04
    fault: members are restored from different snapshots
    tested_by: ["restore::a_restore_goes_on_after_a_kill_at_each_step"]
  - id: N05
    fault: a restore is interrupted
    tested_by: ["restore::a_restore_goes_on_after_a_kill_at_each_step"]
  - id: N06
    fault: restored data belongs to root
    cases:
      - id: N06
        fault: the data of a member belongs to root
        scene: cluster
        set: [node03: "systemctl stop etcd; chown -R root:root /var/lib/etcd"]
        command: plan --detailed-exitcode
        exit: 10
        says: ["/var/lib/etcd"]
        heal: [node03: "chown -R etcd:etcd /var/lib/etcd"]
        then: { command: deploy, restarts: [node03] }
  - id: N07
    fault: the quorum is lost
    cases:
      - id: N07a
        fault: two of three members are down
        scene: cluster
        set: [node02: systemctl stop etcd, node03: systemctl stop etcd]
        command: explain
        exit: 3
        says: ["there is no quorum: 1 of 3 members can vote, 2 are needed", "do not restart node01"]
        then: { command: start, restarts: [node02, node03] }
      - id: N07b
        fault: two of three members are down, and the third one should be restarted
        scene: cluster
        set: [node02: systemctl stop etcd, node03: systemctl stop etcd]
        command: restart --limit node01
        exit: 4
        says: ["is already down, and there is no quorum"]
        then: { command: deploy, restarts: [node02, node03] }
  - id: N08
    fault: the configuration contains ETCD_FORCE_NEW_CLUSTER
    cases:
      - id: N08
        scene: cluster
        set: [node02: "echo ETCD_FORCE_NEW_CLUSTER=true >>/etc/etcd/active/etcd.conf"]
        command: plan --detailed-exitcode
        exit: 10
        says: ["force-new-cluster: true → default"]
        then: { command: deploy }
  - id: N09
    fault: the database has reached its quota
    tested_by: ["health::a_full_database_gets_a_higher_quota"]
  - id: N10
    fault: the disk with the data of a member is full
    tested_by: ["explain::explain_names_the_cause_of_each_fault_and_its_remedy"]
  - id: N11
    fault: defragmentation
    tested_by: ["maintain::space_is_freed_without_a_restart"]
  - id: N12
    fault: an upgrade starts while no member answers
    tested_by: ["snapshots::an_upgrade_stops_if_members_hold_different_data", "snapshots::an_incomplete_snapshot_is_not_kept"]
  - id: N13
    fault: keys are written after the snapshot of a killed `destroy`
    tested_by: ["destroy::a_destroyed_cluster_can_be_deployed_again"]
