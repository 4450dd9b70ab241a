letter: B
title: The first start
rows:
  - id: B01
    fault: a new member is ready only when a quorum of members runs
    tested_by: ["deploy::the_first_deploy_creates_a_cluster", "broken::members_that_were_never_started_are_started_by_the_next_run"]
  - id: B02
    fault: one of three hosts is off at the first deploy
    cases:
      - id: B02
        scene: fresh
        set: [lab: kill node03]
        command: deploy
        exit: 1
        says: ["stopped at `Check the hosts`"]
        heal: [lab: start node03]
        within: 15
  - id: B03
    fault: a host has unknown data
    cases:
      - id: B03a
        fault: the data directory contains other files
        scene: fresh
        set: [node02: "mkdir -p /var/lib/etcd; echo precious >/var/lib/etcd/notes"]
        command: deploy
        exit: 4
        says: ["data dir `/var/lib/etcd` is not empty, but is no etcd data dir", "a deploy never deletes data"]
        heal: [node02: rm -r /var/lib/etcd]
      - id: B03b
        fault: the host of a member has data of another cluster
        scene: cluster
        set:
          - node03: "systemctl stop etcd; mv /var/lib/etcd /var/lib/etcd.away; install -d -o etcd -g etcd -m 700 /var/lib/etcd; cd /; timeout -s TERM 2 setpriv --reuid etcd --regid etcd --clear-groups /usr/local/bin/etcd --data-dir /var/lib/etcd --name node03 --listen-client-urls http://127.0.0.1:12379 --advertise-client-urls http://127.0.0.1:12379 --listen-peer-urls http://127.0.0.1:12380 --initial-advertise-peer-urls http://127.0.0.1:12380 --initial-cluster node03=http://127.0.0.1:12380 --initial-cluster-token other >/dev/null 2>&1 || ls /var/lib/etcd/member/wal"
        command: deploy
        exit: 4
        says: ["data dir `/var/lib/etcd` belongs to cluster "]
        heal: [node03: "rm -r /var/lib/etcd; mv /var/lib/etcd.away /var/lib/etcd"]
        then: { command: deploy, restarts: [node03] }
  - id: B04
    fault: a host has old data or data of another member, which etcd would accept
    cases:
      - id: B04
        fault: the host of a member has a copy of another member's data
        scene: cluster
        set:
          - node03: "systemctl stop etcd; mv /var/lib/etcd /var/lib/etcd.away"
          - here: "lab=$(dirname $(sed -n 's/.*identity: //p' lab.yaml)); cp -a $lab/node01/m/var/lib/etcd $lab/node03/m/var/lib/etcd"
        command: deploy
        exit: 4
        says: ["host `node03`: data dir `/var/lib/etcd` holds the data of member"]
        heal: [node03: "rm -r /var/lib/etcd; mv /var/lib/etcd.away /var/lib/etcd"]
        then: { command: deploy, restarts: [node03] }
    tested_by: ["snapshots::an_upgrade_stops_if_members_hold_different_data", "refusals::a_deploy_does_not_touch_data_of_another_cluster"]
  - id: B05
    fault: two of three members lost their disks, and could create an empty cluster
    cases:
      - id: B05a
        fault: two of three members lost their disks
        scene: cluster
        set:
          - node02: "systemctl stop etcd; mv /var/lib/etcd /var/lib/etcd.away"
          - node03: "systemctl stop etcd; mv /var/lib/etcd /var/lib/etcd.away"
        command: deploy
        exit: 4
        says: ["has no write-ahead log, but cluster"]
        heal: [node02: mv /var/lib/etcd.away /var/lib/etcd, node03: mv /var/lib/etcd.away /var/lib/etcd]
        then: { command: deploy, restarts: [node02, node03] }
      - id: B05b
        fault: two of three members lost their disks, and both are started
        scene: cluster
        # `explain` would find a moved folder or a plain archive.
        set:
          - node02: "systemctl stop etcd; tar -C /var/lib -c etcd | base64 >/root/lost; rm -r /var/lib/etcd; install -d -o etcd -g etcd -m 700 /var/lib/etcd; systemctl start --no-block etcd"
          - node03: "systemctl stop etcd; tar -C /var/lib -c etcd | base64 >/root/lost; rm -r /var/lib/etcd; install -d -o etcd -g etcd -m 700 /var/lib/etcd; systemctl start --no-block etcd"
        command: explain
        exit: 3
        says: ["there is no quorum: 1 of 3 members can vote", "node02: the member has lost its data", "leave every data dir as it is"]
        never_says: ["member remove"]
        heal:
          - node02: "systemctl stop etcd; rmdir /var/lib/etcd; base64 -d /root/lost | tar -C /var/lib -x; rm /root/lost"
          - node03: "systemctl stop etcd; rmdir /var/lib/etcd; base64 -d /root/lost | tar -C /var/lib -x; rm /root/lost"
        then: { command: deploy, restarts: [node02, node03] }
    tested_by: ["disks::a_member_that_lost_its_disk_does_not_vote_and_can_rejoin"]
  - id: B06
    fault: something else uses a path or port of etcd
    cases:
      - id: B06a
        fault: the client port is in use
        scene: fresh
        set: [node02: "systemd-run --quiet --unit=taker systemd-socket-activate -l 2379 cat; while ! ss -Hltn | grep -q :2379; do sleep 0.05; done"]
        command: deploy
        exit: 4
        says: ["something else listens on the client port 2379"]
        heal: [node02: systemctl stop taker]
      - id: B06b
        fault: the peer port is in use
        scene: fresh
        set: [node02: "systemd-run --quiet --unit=taker systemd-socket-activate -l 2380 cat; while ! ss -Hltn | grep -q :2380; do sleep 0.05; done"]
        command: deploy
        exit: 4
        says: ["something else listens on the peer port 2380"]
        heal: [node02: systemctl stop taker]
      - id: B06c
        fault: etcd runs from the package of the distribution
        scene: fresh
        set: [node02: "printf '[Service]\\nExecStart=/bin/sleep 9999\\n' >/usr/lib/systemd/system/etcd.service; systemctl daemon-reload; systemctl start etcd"]
        command: deploy
        exit: 4
        says: ["another etcd runs there, from `/lib/systemd/system/etcd.service`"]
        heal: [node02: "systemctl stop etcd; rm /usr/lib/systemd/system/etcd.service; systemctl daemon-reload"]
      - id: B06d
        fault: another unit has the same name
        scene: fresh
        set: [node02: "printf '[Service]\\nExecStart=/bin/sleep 9999\\n' >/etc/systemd/system/etcd.service"]
        command: deploy
        exit: 4
        says: ["`/etc/systemd/system/etcd.service` is there and was not written by etcd-ha"]
        heal: [node02: "rm /etc/systemd/system/etcd.service; systemctl daemon-reload"]
      - id: B06e
        fault: the unit is masked
        scene: fresh
        set: [node02: systemctl mask --quiet etcd]
        command: deploy
        exit: 4
        says: ["`/etc/systemd/system/etcd.service` is not a file (is the unit masked?)"]
        heal: [node02: "systemctl unmask --quiet etcd; systemctl daemon-reload"]
      - id: B06f
        fault: another configuration has the same path
        scene: fresh
        set: [node02: "mkdir -p /etc/etcd/active; echo ETCD_NAME=other >/etc/etcd/active/etcd.conf"]
        command: deploy
        exit: 4
        says: ["`/etc/etcd/active/etcd.conf` is there and was not written by etcd-ha"]
        heal: [node02: rm -r /etc/etcd]
      - id: B06g
        fault: another binary has the same path
        scene: fresh
        set: [node02: cp /bin/true /usr/local/bin/etcd]
        command: deploy
        exit: 4
        says: ["`/usr/local/bin/etcd` is there and does not belong to a release of etcd-ha"]
        heal: [node02: rm /usr/local/bin/etcd]
  - id: B07
    fault: a host has other addresses than the inventory
    cases:
      - id: B07a
        fault: the host does not have its address in the inventory
        scene: fresh
        set: [inventory: { from: "address: $IP2", to: "address: $NETWORK.156, ssh: { address: $IP2 }" }]
        command: deploy
        exit: 1
        says: ["; `node02` does not have that address itself"]
        untouched: [files, pids, operator_files]
    tested_by: ["change::a_change_that_prevents_the_start_stops_at_the_first_member", "check::a_second_source_address_must_be_in_the_certificate"]
  - id: B08
    fault: SSH works, but the peer port is blocked between two hosts
    cases:
      - id: B08
        scene: fresh
        set: [node02: ip route add blackhole $IP3]
        command: deploy
        exit: 1
        says: ["host `node02` does not reach `node03` at ", "open the peer port between the members' hosts"]
        untouched: [files, pids, operator_files]
        heal: [node02: ip route del blackhole $IP3]
  - id: B09
    fault: the clock of a host is wrong
    cases:
      - id: B09
        scene: fresh
        set: [node02: "printf '#!/bin/sh\\nexec /usr/bin/date -d \"-2 hours\" \"$@\"\\n' >/usr/local/bin/date; chmod 755 /usr/local/bin/date"]
        command: deploy
        exit: 1
        says: ["behind the controller's; certificates would not be valid there"]
        heal: [node02: rm /usr/local/bin/date]
  - id: B10
    fault: a member keeps crashing
    cases:
      - id: B10
        scene: cluster
        set: [node03: "cp -a /etc/etcd/active/etcd.conf /run/; echo ETCD_ELECTION_TIMEOUT=150 >>/etc/etcd/active/etcd.conf; systemctl restart --no-block etcd; until [ $(systemctl show etcd -p NRestarts --value) -gt 0 ]; do sleep 0.1; done; systemctl stop etcd"]
        command: explain
        exit: 3
        says: ["node03: "]
        then: { command: deploy, restarts: [node03] }
    tested_by: ["mishaps::a_binary_that_crashes_or_hangs_is_rolled_back", "explain::explain_names_the_cause_of_each_fault_and_its_remedy"]
  - id: B11
    fault: a file or a command is missing on a host
    cases:
      - id: B11a
        fault: the link to the binary is missing
        scene: cluster
        set: [node03: rm /usr/local/bin/etcd]
        command: plan --detailed-exitcode
        exit: 10
        says: ["link /usr/local/bin/etcd"]
        then: { command: deploy }
      - id: B11b
        fault: the configuration is missing
        scene: cluster
        set: [node03: rm /etc/etcd/active/etcd.conf]
        command: deploy
        exit: 4
        says: ["as that of `node01` does, but its etcd.conf is gone", "leave `/var/lib/etcd` on `node03` as it is"]
        heal: [here: "lab=$(dirname $(sed -n 's/.*identity: //p' lab.yaml)); grep -E '^(# Written|HA_CLUSTER)' $lab/node01/m/etc/etcd/active/etcd.conf >$lab/node03/m/etc/etcd/active/etcd.conf"]
        then: { command: deploy, says: ["node03  updated, healthy"] }
      - id: B11c
        fault: the unit is missing
        scene: cluster
        set: [node03: "rm /etc/systemd/system/etcd.service; systemctl daemon-reload"]
        command: plan --detailed-exitcode
        exit: 10
        says: ["write /etc/systemd/system/etcd.service"]
        then: { command: deploy }
      - id: B11d
        fault: gzip is missing
        scene: fresh
        set: [node02: mv /usr/bin/gzip /usr/bin/gzip.away]
        command: deploy
        exit: 1
        says: ["commands are missing: gzip"]
        heal: [node02: mv /usr/bin/gzip.away /usr/bin/gzip]
      - id: B11e
        fault: the unit of a running cluster is masked
        scene: cluster
        set: [node03: "mv /etc/systemd/system/etcd.service /root/; ln -s /dev/null /etc/systemd/system/etcd.service; systemctl daemon-reload"]
        command: deploy
        exit: 4
        says: ["is not a file (is the unit masked?)"]
        heal: [node03: "mv /root/etcd.service /etc/systemd/system/; systemctl daemon-reload"]
  - id: B12
    fault: etcd starts more slowly than systemd's default timeout
    tested_by: ["deploy::the_first_deploy_creates_a_cluster"]
