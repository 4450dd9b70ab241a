letter: C
title: The controller
rows:
  - id: C01
    fault: the controller is killed or interrupted with Ctrl-C
    tested_by: ["soak::the_same_command_finishes_a_killed_run_without_data_loss", "broken::ctrl_c_and_a_closed_terminal_stop_the_run_after_the_current_task"]
  - id: C02
    fault: two controllers run at the same time
    tested_by: ["lock::only_one_of_twenty_concurrent_deploys_makes_changes", "lock::a_lock_names_its_holder_and_ends_with_it"]
  - id: C03
    fault: the run that held the lock is gone
    tested_by: ["lock::a_lock_names_its_holder_and_ends_with_it", "lock::the_next_run_ends_processes_of_a_killed_run"]
  - id: C04
    fault: the controller is killed after it added a member and before the member's first start
    not_covered: the tests kill `deploy` at other moments, too, and may miss this one
  - id: C05
    fault: the controller is killed before a learner is promoted
    tested_by: ["membership::a_cluster_grows_from_one_host_to_five"]
  - id: C06
    fault: the controller is killed while it replaces a member
    tested_by: ["membership::a_cluster_grows_from_one_host_to_five"]
  - id: C07
    fault: the controller is killed when only some members have the change
    tested_by: ["soak::the_same_command_finishes_a_killed_run_without_data_loss"]
  - id: C08
    fault: the controller is killed while it changes the CA
    tested_by: ["rotation::a_rotation_converges_after_a_kill_at_each_step"]
  - id: C09
    fault: the connection is lost while a member starts
    tested_by: ["mishaps::a_disconnected_host_rolls_back_a_bad_change_by_itself", "change::a_host_without_a_controller_rolls_back_only_a_bad_change"]
  - id: C10
    fault: the controller cannot write its files
    cases:
      - id: C10a
        fault: the disk for the PKI folder is full
        scene: fresh
        set: [here: "mkdir lab.pki; mount -t tmpfs -o size=4k,nr_inodes=3,mode=700 tmpfs lab.pki"]
        command: deploy
        exit: 1
        says: ["No space left on device"]
        untouched: [files, pids, operator_files]
        heal: [here: umount lab.pki]
      - id: C10b
        fault: the file system of the PKI folder is read-only
        scene: fresh
        set: [here: "mkdir lab.pki; mount -t tmpfs -o ro tmpfs lab.pki"]
        command: deploy
        exit: 1
        says: ["Read-only file system"]
        heal: [here: umount lab.pki]
      - id: C10c
        fault: the run log cannot be written
        scene: fresh
        set: [here: "mv state state.away; : >state"]
        command: plan --detailed-exitcode
        exit: 10
        says: ["cannot write the run log"]
        heal: [here: "rm state; mv state.away state"]
  - id: C11
    fault: the CA is lost or was replaced
    cases:
      - id: C11a
        fault: the PKI folder of a cluster is lost
        scene: cluster
        set: [here: mv lab.pki away.pki]
        command: deploy
        exit: 4
        says: ["the PKI folder is missing or has no CA", "`away.pki` has that CA"]
        untouched: [files, pids, operator_files]
        heal: [here: rm -rf away.pki]
      - id: C11b
        fault: the key of the CA is lost
        scene: cluster
        set: [here: rm lab.pki/ca-key.pem]
        command: deploy
        exit: 4
        says: ["`lab.pki/ca-key.pem` is missing, but `lab.pki/ca.pem` exists"]
      - id: C11c
        fault: other users can read the key of the CA
        scene: cluster
        set: [here: chmod 644 lab.pki/ca-key.pem]
        command: deploy -v
        exit: 0
        says: ["restrict `lab.pki/ca-key.pem` to its owner: its mode is 0644"]
        untouched: [files, pids, operator_files]
