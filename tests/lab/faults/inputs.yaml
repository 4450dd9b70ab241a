letter: I
title: Inventory, playbooks and releases
rows:
  - id: I01
    fault: two hosts in the inventory have the same name or address
    cases:
      - id: I01a
        fault: two hosts in the inventory have the same name
        scene: fresh
        set: [inventory: { from: "name: node02", to: "name: node01" }]
        command: deploy
        exit: 2
        says: ["two hosts are named `node01`"]
      - id: I01b
        fault: two hosts in the inventory have the same address
        scene: fresh
        set: [inventory: { from: "$IP2", to: "$IP1" }]
        command: deploy
        exit: 2
        says: ["two hosts have the address `$IP1`"]
  - id: I02
    fault: two hosts in the inventory are the same machine
    cases:
      - id: I02
        scene: fresh
        set:
          - node01: ip addr add $NETWORK.155/24 dev eth0
          - inventory: { from: "$IP2", to: "$NETWORK.155" }
          - here: "sed -n 's/^$IP1 /$NETWORK.155 /p' known_hosts >second; cat second >>known_hosts"
        command: deploy
        exit: 1
        says: ["the host is the same machine as `node0"]
        heal: [node01: ip addr del $NETWORK.155/24 dev eth0]
  - id: I03
    fault: the number of members is even, so the last one adds no fault tolerance
    cases:
      - id: I03
        scene: fresh
        set: [here: "sed -i '/name: node03/d' lab.yaml"]
        command: plan --detailed-exitcode
        exit: 10
        says: ["2 members tolerate no failure, as 1 does"]
    tested_by: ["sizes::two_members_cause_a_warning_and_seven_work"]
  - id: I04
    fault: the inventory is invalid
    cases:
      - id: I04a
        fault: a key in the inventory is misspelled
        scene: fresh
        set: [inventory: { from: "\nhosts:", to: "\nhostz:" }]
        command: deploy
        exit: 2
        says: ["unknown key `", "hostz"]
      - id: I04b
        fault: the inventory is indented with a tab
        scene: fresh
        set: [here: "printf 'cluster: lab\\nhosts:\\n\\t- { name: node01, address: $IP1 }\\n' >lab.yaml"]
        command: deploy
        exit: 2
        says: ["a line is indented by a tab"]
      - id: I04c
        fault: the inventory is empty
        scene: fresh
        set: [here: ": >lab.yaml"]
        command: deploy
        exit: 2
        says: ["the inventory is empty"]
      - id: I04d
        fault: the inventory was saved by a Windows editor (CRLF and a byte order mark)
        scene: fresh
        set: [here: "sed -i 's/$/\\r/; 1s/^/\\xef\\xbb\\xbf/' lab.yaml"]
        command: plan --detailed-exitcode
        exit: 10
        says: ["nothing was changed"]
  - id: I05
    fault: values contain shell commands
    cases:
      - id: I05a
        fault: a host name contains a command
        scene: fresh
        set: [inventory: { from: "name: node02", to: "name: \"$(touch /tmp/owned)\"" }]
        command: deploy
        exit: 2
        says: ["`$(touch /tmp/owned)` is not a member name"]
      - id: I05b
        fault: a path contains a command
        scene: fresh
        set: [inventory: { from: "name: node02", to: "name: node02, paths: { data: \"/x'; touch /tmp/owned; '\" }" }]
        command: deploy
        exit: 2
        says: ["touch /tmp/owned"]
      - id: I05c
        fault: an option contains a line break
        scene: fresh
        set: [inventory: { from: "settings:\n", to: "settings:\n    log-level: \"info\\nETCD_DATA_DIR=/\"\n" }]
        command: deploy
        exit: 2
        says: ["log-level"]
  - id: I06
    fault: the inventory was changed after an interrupted run
    cases:
      - id: I06a
        fault: the address of a host is wrong, and no host has it
        scene: fresh
        set: [inventory: { from: "$IP2", to: "$NETWORK.99" }]
        command: deploy
        exit: 1
        says: ["$NETWORK.99"]
      - id: I06b
        fault: a host was renamed in the inventory of a cluster
        scene: cluster
        set: [inventory: { from: "name: node02", to: "name: other" }]
        command: plan --detailed-exitcode
        exit: 10
        says: ["name: node02 → other"]
      - id: I06c
        fault: a host was removed from the inventory of a cluster
        scene: cluster
        set: [here: "sed -i '/name: node03/d' lab.yaml"]
        command: deploy
        exit: 0
        says: ["the cluster has members that the inventory lacks"]
      - id: I06d
        fault: the data directory was changed in the inventory of a cluster
        scene: cluster
        set: [inventory: { from: "name: node02", to: "name: node02, paths: { data: /data }" }]
        command: deploy
        exit: 4
        says: ["its member was set up with data dir `/var/lib/etcd`, the inventory says `/data`"]
  - id: I07
    fault: certificates in the PKI folder are unusable
    cases:
      - id: I07a
        fault: the certificate of a member is empty
        scene: cluster
        set: [here: ": >lab.pki/node02-server.pem"]
        command: plan
        exit: 0
        says: ["lab: no changes"]
      - id: I07b
        fault: the key of a member belongs to another certificate
        scene: cluster
        set: [here: cp lab.pki/node01-peer-key.pem lab.pki/node02-peer-key.pem]
        command: plan
        exit: 0
        says: ["lab: no changes"]
      - id: I07c
        fault: the certificate of a member was issued by another CA
        scene: cluster
        set: [here: "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout lab.pki/node02-server-key.pem -out lab.pki/node02-server.pem -days 400 -subj /CN=node02 -addext subjectAltName=IP:$IP2,IP:127.0.0.1,DNS:node02,DNS:localhost 2>/dev/null"]
        command: plan
        exit: 0
        says: ["lab: no changes"]
      - id: I07d
        fault: the certificate of a member expires soon, and lacks addresses and key usages
        scene: cluster
        set: [here: "openssl req -new -key lab.pki/node02-server-key.pem -subj /CN=node02 2>/dev/null | openssl x509 -req -CA lab.pki/ca.pem -CAkey lab.pki/ca-key.pem -days 1 -out lab.pki/node02-server.pem 2>/dev/null"]
        command: plan
        exit: 0
        says: ["lab: no changes"]
  - id: I08
    fault: the release archive is damaged or for another architecture
    cases:
      - id: I08a
        fault: the release archive is incomplete
        scene: fresh
        set:
          - here: "mkdir -p mirror/v$VERSION; cd mirror/v$VERSION; from=$(sed -n 's|^release:.*file://\\(.*\\)/v{version}.*|\\1|p' ../../lab.yaml)/v$VERSION; head -c 9000000 $from/etcd*.gz >$(basename $from/etcd*.gz); cp $from/SHA256SUMS ."
          - here: "sed -i \"s|^release:.*|release: { url: \\\"file://$PWD/mirror/v{version}/etcd-v{version}-linux-{arch}.tar.gz\\\" }|\" lab.yaml; rm -rf cache"
        command: deploy
        exit: 2
        says: ["is cut short"]
    tested_by: ["sources::a_release_is_downloaded_over_http_and_a_wrong_one_is_refused"]
  - id: I09
    fault: the members cannot change to this version
    cases:
      - id: I09a
        fault: the inventory has an earlier minor version
        scene: cluster
        set: [inventory: { from: "version: $VERSION", to: "version: $OLD" }]
        command: deploy
        exit: 4
        says: ["going down to"]
      - id: I09b
        fault: the version can corrupt data
        scene: cluster
        command: upgrade 3.5.1
        exit: 2
        says: ["3.5.1"]
    tested_by: ["upgrades::an_upgrade_over_two_minor_versions_takes_two_passes"]
  - id: I10
    fault: the version of etcd does not have this option
    cases:
      - id: I10a
        fault: an option is misspelled
        scene: fresh
        set: [inventory: { from: "settings:\n", to: "settings:\n    hartbeat-interval: 150\n" }]
        command: deploy
        exit: 2
        says: ["hartbeat-interval"]
      - id: I10b
        fault: an option was removed in this version
        scene: fresh
        set: [inventory: { from: "settings:\n", to: "settings:\n    logger: capnslog\n" }]
        command: deploy
        exit: 2
        says: ["capnslog"]
  - id: I11
    fault: a playbook restarts etcd on all hosts at once
    cases:
      - id: I11a
        fault: a parallel play restarts the unit of etcd
        scene: cluster
        set: [here: "printf 'name: own\\nplays:\\n  - name: Restart\\n    tasks: [{ systemd: { unit: etcd, state: restarted } }]\\n' >own.yaml"]
        command: playbook run own.yaml
        exit: 2
        says: ["no quorum gate stands before it"]
      - id: I11b
        fault: a parallel play restarts etcd by an alias of its unit
        scene: cluster
        set:
          - all: "ln -s etcd.service /etc/systemd/system/db.service; systemctl daemon-reload"
          - here: "printf 'name: own\\nplays:\\n  - name: Restart\\n    tasks: [{ command: { argv: [systemctl, restart, db] } }]\\n' >own.yaml"
        command: playbook run own.yaml
        exit: 4
        says: ["on this host, `db` is etcd.service or stops it"]
        heal: [all: "rm /etc/systemd/system/db.service; systemctl daemon-reload"]
    tested_by: ["playbooks::the_deploy_playbook_can_be_extended"]
  - id: I12
    fault: the release archive differs from the one that was deployed
    cases:
      - id: I12
        fault: the digest of the archive differs from the one in the inventory
        scene: fresh
        set: [inventory: { from: "release: { ", to: "release: { sha256: { $VERSION: { amd64: 0000000000000000000000000000000000000000000000000000000000000000, arm64: 0000000000000000000000000000000000000000000000000000000000000000 } }, " }]
        command: deploy
        exit: 2
        says: ["but the inventory says 0000"]
    tested_by: ["upgrades::upgrade_writes_the_version_once_all_members_run_it"]
