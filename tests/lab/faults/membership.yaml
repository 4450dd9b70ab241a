letter: M
title: Members that are added or removed
rows:
  - id: M01
    fault: a member should be added while another one is down
    tested_by: ["membership::members_move_and_leave"]
  - id: M02
    fault: a member should be added right after a restart
    tested_by: ["membership::a_cluster_grows_from_one_host_to_five"]
  - id: M03
    fault: a member should be added with a wrong address
    not_covered: no test; `deploy` first checks that the hosts reach each other
  - id: M04
    fault: the host of a learner fails before the learner is promoted
    tested_by: ["membership::a_cluster_grows_from_one_host_to_five"]
  - id: M05
    fault: more members should be stopped than the cluster can spare
    tested_by: ["change::members_are_restarted_stopped_started_and_rolled_back"]
  - id: M06
    fault: a removed member returns with its old data
    tested_by: ["explain::explain_names_the_cause_of_each_fault_and_its_remedy"]
  - id: M07
    fault: a member is replaced in the wrong order
    tested_by: ["membership::members_move_and_leave"]
  - id: M08
    fault: the leader should be removed
    tested_by: ["membership::members_move_and_leave"]
  - id: M09
    fault: half of the members or more are lost
    tested_by: ["restore::the_survivor_with_the_newest_log_brings_the_cluster_back"]
