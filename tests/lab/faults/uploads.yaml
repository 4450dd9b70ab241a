letter: U
title: Files on the hosts
rows:
  - id: U01
    fault: the controller is killed during an upload
    tested_by: ["soak::the_same_command_finishes_a_killed_run_without_data_loss", "privilege::an_interrupted_command_leaves_no_processes_or_files"]
  - id: U02
    fault: a host loses power during an upload
    tested_by: ["broken::the_next_run_completes_a_host_that_lost_power_during_an_upload"]
  - id: U03
    fault: the connection is lost during an upload
    tested_by: ["broken::an_upload_is_repeated_after_a_lost_connection"]
  - id: U04
    fault: a disk of a host is full
    cases:
      - id: U04a
        fault: there is too little space for the release
        scene: fresh
        set: [node02: "mkdir /opt/etcd; mount -t tmpfs -o size=50m,mode=755 tmpfs /opt/etcd"]
        command: deploy
        exit: 1
        says: ["50 MiB are free on /opt/etcd for the release, 150 MiB are needed"]
        heal: [node02: "umount /opt/etcd; rmdir /opt/etcd"]
      - id: U04b
        fault: there is too little space for the data
        scene: fresh
        set: [node02: "mkdir -p /var/lib/etcd; mount -t tmpfs -o size=300m,mode=755 tmpfs /var/lib/etcd"]
        command: deploy
        exit: 1
        says: ["300 MiB are free on /var/lib/etcd for etcd's data, 512 MiB are needed"]
        heal: [node02: "umount /var/lib/etcd; rmdir /var/lib/etcd"]
      - id: U04c
        fault: the file system for the data has no free inodes
        scene: fresh
        set: [node02: "mkdir -p /var/lib/etcd; mount -t tmpfs -o size=2g,nr_inodes=100,mode=755 tmpfs /var/lib/etcd"]
        command: deploy
        exit: 1
        says: ["inodes are nearly used up on /var/lib/etcd"]
        heal: [node02: "umount /var/lib/etcd; rmdir /var/lib/etcd"]
    tested_by: ["refusals::a_disk_that_fills_up_is_reported_and_the_next_run_continues"]
  - id: U05
    fault: a file system of a host is read-only
    cases:
      - id: U05a
        fault: a file system is read-only before the first deploy
        scene: fresh
        set: [node02: "mount --bind /opt /opt; mount -o remount,ro,bind /opt"]
        command: deploy
        exit: 1
        says: ["`/opt/etcd` cannot be written"]
        heal: [node02: umount /opt]
      - id: U05b
        fault: a file system of a member is read-only, and a change is pending
        scene: cluster
        set:
          - node02: mount --bind /etc /etc; mount -o remount,ro,bind /etc
          - inventory: { from: "settings:\n", to: "settings:\n    heartbeat-interval: 150\n" }
        command: deploy
        exit: 1
        says: ["cannot be written"]
        heal: [node02: umount /etc]
  - id: U06
    fault: /tmp is mounted with noexec
    tested_by: ["refusals::a_deploy_does_not_touch_unsuitable_hosts"]
  - id: U07
    fault: the replaced binary is running
    tested_by: ["quiet::no_write_fails_in_a_minor_or_a_patch_upgrade", "mishaps::another_build_of_the_same_version_is_rolled_out_and_rolled_back"]
  - id: U08
    fault: new files on the host are not readable for others (umask 077)
    tested_by: ["login::a_user_with_sudo_and_noisy_shells_can_deploy"]
  - id: U09
    fault: a key has the wrong owner or mode
    cases:
      - id: U09a
        fault: other users can read the key of a member
        scene: cluster
        set: [node02: chmod 644 /etc/etcd/active/ssl/peer-key.pem]
        command: plan --detailed-exitcode
        exit: 10
        says: ["activate certificates"]
        then: { command: deploy }
      - id: U09b
        fault: the key of a member belongs to root
        scene: cluster
        set: [node02: chown root:root /etc/etcd/active/ssl/server-key.pem]
        command: plan --detailed-exitcode
        exit: 10
        says: ["activate certificates"]
        then: { command: deploy }
  - id: U10
    fault: the data of a member is missing, because its disk is lost or not mounted
    cases:
      - id: U10a
        fault: the disk with the data of a member is not mounted
        scene: cluster
        set: [node03: "systemctl stop etcd; mv /var/lib/etcd /var/lib/etcd.away; install -d -o etcd -g etcd -m 700 /var/lib/etcd"]
        command: deploy
        exit: 4
        says: ["data dir `/var/lib/etcd` has no write-ahead log, but cluster", "if the disk is not mounted, mount it"]
        heal: [node03: "rmdir /var/lib/etcd; mv /var/lib/etcd.away /var/lib/etcd"]
        then: { command: deploy, says: ["node03  restarted, healthy"], restarts: [node03] }
      - id: U10b
        fault: the disk with the data of a member is not mounted, and the user starts the member
        scene: cluster
        set: [node03: "systemctl stop etcd; mv /var/lib/etcd /var/lib/etcd.away; install -d -o etcd -g etcd -m 700 /var/lib/etcd"]
        command: start --limit node03
        exit: 4
        says: ["data dir `/var/lib/etcd` has no write-ahead log, but cluster"]
        heal: [node03: "rmdir /var/lib/etcd; mv /var/lib/etcd.away /var/lib/etcd"]
        then: { command: start, restarts: [node03] }
      - id: U10c
        fault: a host boots without the data of its member
        scene: cluster
        set: [node03: "systemctl stop etcd; mv /var/lib/etcd /var/lib/etcd.away; install -d -o etcd -g etcd -m 700 /var/lib/etcd; systemctl start --no-block etcd"]
        command: explain
        exit: 3
        says: ["node03: the member has lost its data", "etcd-ha repair -i lab.yaml"]
        heal: [node03: "systemctl stop etcd; rmdir /var/lib/etcd; mv /var/lib/etcd.away /var/lib/etcd"]
        then: { command: deploy, restarts: [node03] }
    tested_by: ["disks::a_member_that_lost_its_disk_does_not_vote_and_can_rejoin"]
  - id: U11
    fault: a user changed a host by hand
    cases:
      - id: U11a
        fault: a user added an option on a host
        scene: cluster
        set: [node02: "echo ETCD_LOG_LEVEL=debug >>/etc/etcd/active/etcd.conf"]
        command: plan --detailed-exitcode
        exit: 10
        says: ["log-level: debug → default"]
        then: { command: deploy }
      - id: U11b
        fault: a user edited the unit on a host
        scene: cluster
        set: [node02: "echo Nice=5 >>/etc/systemd/system/etcd.service"]
        command: plan --detailed-exitcode
        exit: 10
        says: ["write /etc/systemd/system/etcd.service"]
        then: { command: deploy }
      - id: U11c
        fault: a user added a drop-in for the unit on a host
        scene: cluster
        set: [node02: "mkdir /etc/systemd/system/etcd.service.d; printf '[Service]\\nTimeoutStartSec=3\\n' >/etc/systemd/system/etcd.service.d/own.conf; systemctl daemon-reload"]
        command: status
        exit: 0
        says: ["node02: it differs from the inventory: drop-ins of the unit (/etc/systemd/system/etcd.service.d/own.conf)"]
        heal: [node02: "rm -r /etc/systemd/system/etcd.service.d; systemctl daemon-reload"]
      - id: U11d
        fault: a user replaced the certificate of a host
        scene: cluster
        set: [node02: "cp -L /etc/etcd/active/ssl/peer.pem /etc/etcd/active/ssl/server.pem.new; cat /etc/etcd/active/ssl/server.pem.new >/etc/etcd/active/ssl/server.pem; rm /etc/etcd/active/ssl/server.pem.new"]
        command: plan --detailed-exitcode
        exit: 10
        says: ["activate certificates"]
        then: { command: deploy }
      - id: U11e
        fault: a user disabled the unit on a host
        scene: cluster
        set: [node02: systemctl disable -q etcd]
        command: status
        exit: 0
        says: ["the unit is disabled"]
        then: { command: deploy }
