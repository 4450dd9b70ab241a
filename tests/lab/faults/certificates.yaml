letter: T
title: Certificates
rows:
  - id: T01
    fault: certificates expire
    cases:
      - id: T01
        fault: no fault; the served certificates are verified
        scene: cluster
        command: certs verify
        exit: 0
        says: ["6 of 6 ports as they should be"]
    tested_by: ["mishaps::expired_certificates_are_renewed_without_a_restart", "certs::client_certificates_work_and_served_certificates_are_verified"]
  - id: T02
    fault: a certificate and its key do not match
    cases:
      - id: T02
        fault: the key of a member was replaced
        scene: cluster
        set: [node02: "cat /etc/etcd/active/ssl/peer-key.pem >/etc/etcd/active/ssl/server-key.pem"]
        command: health
        exit: 3
        says: ["no result from https://$IP2:2379: tls: "]
        then: { command: deploy, says: ["Activate and start                    node02"] }
  - id: T03
    fault: a certificate was issued by a CA that the members do not trust yet
    cases:
      - id: T03
        fault: the CA certificate on a host was replaced
        scene: cluster
        set: [node02: "cat /etc/etcd/active/ssl/peer.pem >/etc/etcd/active/ssl/ca.pem"]
        command: deploy
        exit: 4
        says: ["trusts another CA"]
        heal: [here: "lab=$(dirname $(sed -n 's/.*identity: //p' lab.yaml)); cat $lab/node01/m/etc/etcd/active/ssl/ca.pem >$lab/node02/m/etc/etcd/active/ssl/ca.pem"]
  - id: T04
    fault: the controller is killed while it changes the CA
    tested_by: ["rotation::a_rotation_converges_after_a_kill_at_each_step"]
  - id: T05
    fault: the certificate of a client has expired, but its connections are still open
    tested_by: ["mishaps::expired_certificates_are_renewed_without_a_restart"]
