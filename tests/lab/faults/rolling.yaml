letter: R
title: Changes of one member at a time
rows:
  - id: R01
    fault: one member is down, and a command affects another one
    cases:
      - id: R01a
        fault: one member is down, and another one should be restarted
        scene: cluster
        set: [node02: systemctl stop etcd]
        command: restart --limit node03
        exit: 4
        says: ["not restarted: `node02` is already down, and the quorum would be lost", "(3 voters, 2 healthy, 2 needed: 0 to spare)"]
        then: { command: start, restarts: [node02] }
      - id: R01b
        fault: one member is down, and another one should be stopped
        scene: cluster
        set: [node02: systemctl stop etcd]
        command: stop --limit node01
        exit: 4
        says: ["not stopped: `node02` is already down, and the quorum would be lost"]
        then: { command: restart --limit node02, restarts: [node02] }
      - id: R01c
        fault: one member is down, and another one should be changed
        scene: cluster
        set:
          - node02: systemctl stop etcd
          - inventory: { from: "settings:\n", to: "settings:\n    heartbeat-interval: 150\n" }
        command: deploy --limit node01
        exit: 4
        says: ["not updated: `node02` is already down, and the quorum would be lost"]
        untouched: [pids, pki, operator_files]
        then: { command: deploy, restarts: [node02] }
      - id: R01d
        fault: all members should be stopped, but there is no terminal for the confirmation
        scene: cluster
        command: stop
        exit: 2
        says: ["`stop` asks on the terminal, and there is none"]
  - id: R02
    fault: etcd does not start with a change
    tested_by: ["change::a_change_that_prevents_the_start_stops_at_the_first_member", "mishaps::a_binary_that_crashes_or_hangs_is_rolled_back"]
  - id: R03
    fault: a host fails during a rolling change
    tested_by: ["mishaps::the_next_run_repairs_a_host_that_lost_power_during_its_turn"]
  - id: R04
    fault: a member hangs
    cases:
      - id: R04a
        fault: one member hangs, and another one should be restarted
        scene: cluster
        set: [node02: systemctl kill -s STOP etcd]
        command: restart --limit node03 --health-timeout 2
        exit: 4
        says: ["not restarted: `node02`"]
        heal: [node02: systemctl kill -s CONT etcd]
        within: 40
      - id: R04b
        fault: a member hangs
        scene: cluster
        set: [node02: systemctl kill -s STOP etcd]
        command: health --timeout 2
        exit: 3
        says: ["no answer to `connect` within 2 s"]
        heal: [node02: systemctl kill -s CONT etcd]
        within: 15
  - id: R05
    fault: the host of the leader is off, or its process was killed
    cases:
      - id: R05
        fault: the process of a member was killed
        scene: cluster
        set: [node01: "kill -9 $(systemctl show etcd -p MainPID --value); sleep 1; until [ $(systemctl is-active etcd) = active ]; do sleep 0.1; done"]
        command: deploy
        exit: 0
        says: ["lab is up to date"]
    tested_by: ["power::members_recover_after_a_reboot_or_power_loss"]
  - id: R06
    fault: a member lags behind
    not_covered: members in the lab do not lag long enough; the simulation (`tests/sim`) covers this
  - id: R07
    fault: an alarm is active
    tested_by: ["health::a_full_database_gets_a_higher_quota"]
  - id: R08
    fault: there is nothing to do
    cases:
      - id: R08a
        fault: the same deploy runs again
        scene: cluster
        command: deploy
        exit: 0
        says: ["ok: lab is up to date: 3 of 3 members healthy"]
      - id: R08b
        fault: all members already run the version
        scene: outdated
        command: upgrade 3.5.16
        exit: 0
        says: ["lab is up to date"]
        # The run writes the digest of the release archive to the inventory.
        untouched: [files, pids, pki]
      - id: R08c
        fault: a restart is run with `--dry-run`
        scene: cluster
        command: restart --dry-run
        exit: 0
        says: ["3 members to change; nothing was changed"]
  - id: R09
    fault: an interrupted upgrade should be rolled back
    tested_by: ["upgrades::upgrade_writes_the_version_once_all_members_run_it", "rollback::the_next_rollback_finishes_one_that_was_killed"]
  - id: R10
    fault: etcd gets SIGHUP and exits
    cases:
      - id: R10
        scene: cluster
        set: [node02: "systemctl kill -s HUP etcd; sleep 1; until [ $(systemctl is-active etcd) = active ]; do sleep 0.1; done"]
        command: health
        exit: 0
        says: ["cluster is healthy"]
  - id: R11
    fault: a user deploys an older copy of the inventory
    cases:
      - id: R11a
        fault: the inventory has an earlier patch release than the members run
        scene: outdated
        set: [inventory: { from: "version: 3.5.16", to: "version: 3.5.12" }]
        command: deploy
        exit: 4
        says: ["the members run etcd 3.5.16, and the inventory has the earlier 3.5.12"]
      - id: R11b
        fault: the inventory has a lower quota than the size of the database
        scene: cluster
        set: [inventory: { from: "  settings:", to: "  settings:\n    quota-backend-bytes: 16384" }]
        command: deploy
        exit: 4
        says: ["the inventory lowers its quota to 16.00 KiB"]
    tested_by: ["change::an_older_inventory_causes_a_warning_or_a_refusal"]
  - id: R12
    fault: a member starts slowly, for example with a large database
    tested_by: ["power::a_deploy_waits_for_a_member_that_starts_slowly"]
  - id: R13
    fault: a change is deployed while members are down or about to be restarted
    tested_by: ["outage::changes_can_be_deployed_and_rolled_back_while_members_are_down"]
