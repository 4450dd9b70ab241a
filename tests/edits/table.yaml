# What a change of each key of the inventory does. The inventory's reference is made from `keys`, `treatment` and `does`.
# The lab and the simulation play the `edits`; table.rs explains their fields. A key under a host has the row of the same key
# for all hosts.

- keys: [cluster]
  treatment: refused
  does: Backups and history go by this name. To rename the cluster, run `backup`, `destroy --data`, and `restore --other-cluster`.
  edits:
    - { name: cluster, edit: { cluster: other }, outcome: refused, says: ["set `cluster` back", "check `hosts`"] }

- keys: [service, paths.config]
  treatment: refused
  does: The running member would be left behind. Back up, destroy and restore the cluster instead.
  edits:
    - { name: service, edit: { service: etcd-main }, outcome: refused, says: ["service: etcd → etcd-main"] }
    - { name: config, edit: { paths: { config: /etc/other } }, outcome: refused, says: ["set `paths.config` back"] }

- keys: [paths.data, paths.wal]
  treatment: refused
  does: No deploy moves data. For one host at a time, run `remove HOST`, write the host back into the inventory with its new `paths`, and run `replace HOST`.
  edits:
    - { name: data, edit: { paths: { data: /srv/data } }, outcome: refused, says: [under that host] }
    - { name: wal, edit: { first: { paths: { wal: /srv/wal } } }, outcome: refused, says: [under that host] }

- keys: [paths.install, paths.bin]
  treatment: applied
  does: No member restarts. A member runs from a new `install` after its next start. The old folder keeps its releases or links.
  edits:
    - { name: install, edit: { paths: { install: /opt/other } }, restarts: false, says: [the releases in /opt/etcd stay there] }
    - { name: bin, edit: { paths: { bin: /opt/bin } }, restarts: false, says: [the links in /usr/local/bin stay there] }

- keys: [etcd.settings]
  treatment: applied
  does: The members restart. Lower limits and fewer TLS versions or suites can cut off clients. Files that a setting names are checked first.
  edits:
    - name: heartbeat
      edit: { etcd: { settings: { heartbeat-interval: 150 } } }
      says: ["heartbeat-interval: default → 150ms"]
    - name: one-setting
      edit: { first: { etcd: { settings: { quota-backend-bytes: 4GiB } } } }
      says: ["quota-backend-bytes: default → 4GiB"]
    - { name: tls-version, edit: { etcd: { settings: { tls-min-version: TLS1.3 } } }, outcome: announced, says: [lose TLS 1.2] }
    - { name: request-size, edit: { etcd: { settings: { max-request-bytes: 100KiB } } }, outcome: announced, says: [1536KiB] }
    - { name: log-file, edit: { etcd: { settings: { log-outputs: /var/log/etcd.log } } }, outcome: refused, says: [read-only] }
    - name: missing-key
      edit: { etcd: { settings: { auth-token: "jwt,priv-key=/etc/missing.pem,sign-method=ES256" } } }
      outcome: refused
      says: ["`/etc/missing.pem` in the setting `auth-token` does not exist"]

- keys: [etcd.unchecked_settings]
  treatment: applied
  does: The members restart. An intermediate version of an upgrade gets only the options that etcd-ha knows.
  edits:
    - { name: unchecked, edit: { etcd: { unchecked_settings: { later-option: 5s } } }, says: ["later-option: default → 5s"] }

- keys: [etcd.client_port]
  treatment: applied
  does: The members restart, and clients lose the old port.
  edits:
    - { name: client-port, edit: { etcd: { client_port: 2479 } }, outcome: cut-off, says: ["client_port: 2379 → 2479"] }
    - { name: one-client-port, edit: { first: { etcd: { client_port: 2579 } } }, outcome: announced, says: ["lose https://$ADDRESS:2379"] }
    - { name: taken-port, edit: { etcd: { client_port: 8008 } }, outcome: refused, says: [something else listens on the client port] }

- keys: [etcd.peer_port]
  treatment: applied
  does: Each member gets its new URL in the member list, and restarts.
  edits:
    - { name: peer-port, edit: { etcd: { peer_port: 2480 } }, says: ["peer_port: 2380 → 2480"] }

- keys: [etcd.local_plaintext]
  treatment: applied
  does: The members restart. 127.0.0.1 switches between HTTP and HTTPS.
  edits:
    - { name: local-plaintext, edit: { etcd: { local_plaintext: true } }, outcome: announced, says: ["lose https://127.0.0.1:2379"] }

- keys: [etcd.metrics]
  treatment: applied
  does: The members restart. Scrapers lose the old port or scheme. `http` serves metrics without a client certificate.
  edits:
    - name: metrics-port
      base: &metrics { etcd: { metrics: { port: 2381 } } }
      edit: { etcd: { metrics: { port: 2481 } } }
      outcome: announced
      says: ["metrics.port: 2381 → 2481"]
    - { name: metrics-scheme, base: *metrics, edit: { etcd: { metrics: { scheme: http } } }, outcome: announced, says: [can read the metrics] }

- keys: [hosts.address]
  treatment: passes
  does: The certificates get the new address, then each member moves and restarts. The old address stays while the host has it.
  edits:
    - { name: address-to-name, edit: { each: { address: $DNS } }, says: ["address: $ADDRESS → $DNS"] }
    - { name: address, edit: { each: { address: $SECOND } }, says: ["address: $ADDRESS → $SECOND"] }

- keys: [hosts.peer_address]
  treatment: passes
  does: The certificates get the new address, then each member moves and restarts.
  edits:
    - { name: peer-address, edit: { each: { peer_address: $SECOND } }, says: ["peer_address: none → $SECOND"] }

- keys: [hosts.name]
  treatment: applied
  does: The member restarts. Its certificate keeps the old name.
  edits:
    - { name: name, edit: { first: { name: node07 } }, says: ["name: node01 → node07"] }

- keys: [hosts.extra_names]
  treatment: applied
  does: A name needs no restart. Without `listen`, an IP address makes the member serve clients on all addresses. Removing a name cuts off the clients that use it.
  edits:
    - { name: new-name, edit: { each: { extra_names: [$DNS] } }, restarts: false, says: ["extra_names: none → [$DNS]"] }
    - { name: new-address, edit: { each: { extra_names: [$SECOND] } }, says: ["extra_names: none → [$SECOND]"] }
    - name: removed-name
      base: { each: { extra_names: [etcd.lab.test] } }
      edit: { each: { extra_names: null } }
      restarts: false
      outcome: announced
      says: [lose the name etcd.lab.test]

- keys: [hosts.listen]
  treatment: applied
  does: The member restarts. Removing an address cuts off the clients that use it.
  edits:
    - { name: listen-wider, edit: { each: { listen: [0.0.0.0] } }, says: ["listen: none → [0.0.0.0]"] }
    - name: listen-narrower
      base: { each: { extra_names: [$SECOND] } }
      edit: { each: { listen: [$ADDRESS] } }
      client_uses_second: true
      outcome: cut-off
      says: ["lose https://$SECOND:2379"]

- keys: [hosts.certificates]
  treatment: applied
  does: The member gets copies of the files, and restarts if the CA file changed. Fewer names or other CAs can cut off clients.
  edits:
    - name: certificates
      edit:
        each:
          certificates:
            ca: /srv/own/ca.pem
            cert: /srv/own/server.pem
            key: /srv/own/server-key.pem
            peer_ca: /srv/own/ca.pem
            peer_cert: /srv/own/peer.pem
            peer_key: /srv/own/peer-key.pem
      says: ["certificates.cert: none → /srv/own/server.pem"]

- keys: [tls.clients]
  treatment: applied
  does: The members restart. `both` opens the port without TLS, and leaving `both` cuts off the clients of one protocol. Deploy `both` before you switch between `http` and `https`.
  edits:
    - { name: both, edit: { tls: { clients: both } }, outcome: announced, with_auth: unnoticed, says: ["tls.clients: https → both"] }
    - { name: only-http, edit: { tls: { clients: http } }, outcome: refused, says: ["clients: both"] }
    - name: end-of-http
      base: { tls: { clients: both } }
      edit: { tls: { clients: https } }
      outcome: announced
      says: ["lose http://$ADDRESS:2379"]

- keys: [tls.peers]
  treatment: passes
  does: From `http` to `https`, all members get peer certificates first. Every other change is refused.
  edits:
    - { name: peers, edit: { tls: { peers: auto } }, outcome: refused, says: [set it back] }

- keys: [tls.client_certificates]
  treatment: applied
  does: The members restart. `ignore` admits clients without a certificate, and leaving `ignore` cuts them off. With authentication, leaving `identify` ends logins by certificate, and needs `auth`.
  edits:
    - name: require
      edit: { tls: { client_certificates: require } }
      with_auth: announced
      ends_login_by_certificate: true
      says: [identify → require]
    - { name: require-without-password, edit: { tls: { client_certificates: require }, auth: null }, with_auth: refused }
    - name: ignore
      edit: { tls: { client_certificates: ignore } }
      outcome: announced
      ends_login_by_certificate: true
      says: [identify → ignore]
    - name: identify
      base: { tls: { client_certificates: ignore } }
      edit: { tls: { client_certificates: identify } }
      outcome: announced
      says: [lose access without a client certificate]

- keys: [tls.accept_open_peer_port]
  treatment: applied
  does: With `hosts.certificates`, members that require a name of their peers restart, and accept any name afterwards.
  edits:
    - { name: open-peer-port, edit: { tls: { accept_open_peer_port: true } }, restarts: false }

- keys: [unit, hardening]
  treatment: applied
  does: The members restart. A line that filters addresses can cut off clients.
  edits:
    - { name: unit, edit: { unit: [Nice=1, LimitNOFILE=70000] }, says: ["unit: none → [Nice=1, LimitNOFILE=70000]"] }
    - { name: hardening, edit: { hardening: minimal }, says: ["hardening: full → minimal"] }

- keys: [firewall, client_networks]
  treatment: applied
  does: The rules change without a restart. Removing a network cuts off its clients. With `ignore`, the rules stay.
  edits:
    - { name: firewall, edit: { firewall: manage, client_networks: all }, restarts: false, says: ["firewall: ignore → manage"] }

- keys: [pki.key, pki.leaf_lifetime, pki.subject]
  treatment: later
  does: New certificates get the value. `certs renew` issues them at once.
  edits:
    - name: new-certificates
      edit: { pki: { key: rsa-2048, leaf_lifetime: 90d, subject: { country: DE, state: Berlin, locality: Berlin, organization: Lab } } }
      restarts: false
      says: ["pki.leaf_lifetime: 3650d → 90d (in effect with new certificates", "pki.subject.country: none → DE"]

- keys: [pki.ca_lifetime, pki.renew_before]
  treatment: later
  does: The lifetime applies to a renewed or new CA. Each deploy checks `renew_before`.
  edits:
    - name: lifetimes
      edit: { pki: { ca_lifetime: 7300d, renew_before: 20d } }
      restarts: false
      says: ["pki.ca_lifetime: 3650d → 7300d (in effect", "pki.renew_before: 30d → 20d (in effect"]

- keys: [pki.encrypt_ca_key]
  treatment: later
  does: The next CA gets an encrypted key. The plan names the command that encrypts the present key.
  edits:
    - { name: encrypted-key, edit: { pki: { encrypt_ca_key: true } }, restarts: false, says: [encrypt], lab_only: it reads the PKI folder }

- keys: [pki.dir, pki.ca_cert, pki.ca_key]
  treatment: refused
  does: The files can move, but have to hold the CA that the members trust. `certs rotate-ca` changes the CA.
  edits:
    - { name: pki-folder, edit: { pki: { dir: other.pki } }, outcome: refused, says: [the PKI folder is missing or has no CA], lab_only: it reads the PKI folder }
    - name: other-ca
      edit: { pki: { ca_cert: s3.pem, ca_key: s3.key } }
      outcome: refused
      says: [trusts another CA]
      lab_only: it reads the PKI folder

- keys: [adopted, paths.wal_dir, hosts.unread]
  treatment: refused
  does: "`adopt` writes these keys to describe another tool's installation. With `read_only`, every deploy is refused. With `managed_by`, a deploy installs only the backup job."
  edits:
    - name: read-only
      edit: { adopted: { cluster_id: abc, read_only: true, managed_by: kubeadm }, paths: { wal_dir: /var/lib/etcd/member/wal }, first: { unread: true } }
      outcome: refused
      says: [for reading only]

- keys: [backup.rewind]
  treatment: applied
  does: The members restart with another `max-wals`, and start or stop recording the time every ten seconds.
  edits:
    - { name: rewind, edit: { backup: { rewind: true } }, says: ["backup.rewind: false → true"] }

- keys:
    [backup.schedule, backup.keep.last, backup.keep.hourly, backup.keep.daily, backup.keep.weekly, backup.keep.monthly, backup.member_folder,
     backup.metrics_folder, backup.compress, backup.encrypt.recipients]
  treatment: applied
  does: The members get a new backup job, which the deploy tests if it has a schedule. Nothing restarts, and earlier backups stay where they are.
  edits:
    - { name: schedule, edit: &schedule { backup: { schedule: "2099-01-01" } }, restarts: false, says: ["backup.schedule: hourly (default) → 2099-01-01"] }
    - { name: no-backups, edit: { backup: { schedule: never } }, restarts: false, says: ["backup.schedule: hourly (default) → none"] }
    - { name: keep-periods, edit: { backup: { keep: { hourly: 2, daily: 3, weekly: 4, monthly: 5 } } }, restarts: false, says: ["backup.keep.weekly: none → 4"] }
    - { name: compress, base: *schedule, edit: { backup: { compress: true } }, restarts: false, says: ["backup.compress: none → true"] }
    - name: job
      base: *schedule
      edit: { backup: { keep: { last: 3 }, member_folder: /srv/backups, metrics_folder: /srv/own, encrypt: { recipients: $RECIPIENT } } }
      restarts: false
      says: ["backup.keep.last: 7 → 3", the backups in /var/backups/etcd stay there]

- keys:
    [backup.targets.to, backup.targets.endpoint, backup.targets.region, backup.targets.path_style, backup.targets.part_size, backup.targets.public_key]
  treatment: applied
  does: With a schedule, the members get a new backup job. `rollback` removes a new target, but cannot bring an old one back.
  edits:
    - name: targets
      base: *schedule
      edit:
        backup:
          targets:
            - { to: lab.backups }
            - { to: "ssh://ops@$ADDRESS/home/ops/etcd", public_key: $HOST_KEY, member_credentials: { command: cat $IDENTITY } }
            - to: s3://backups/edits
              endpoint: $S3
              region: eu-west-1
              path_style: true
              part_size: 5MiB
              ca: s3.pem
              credentials: { file: s3.env }
              member_credentials: { file: s3.ini, profile: members, instance_role: false }
      restarts: false
      says: ["backup.targets: none → [ssh://ops@"]

- keys: [auth.user, auth.password, backup.client, backup.targets.member_credentials, backup.targets.ca]
  treatment: applied
  does: With a schedule, the backup job gets the new credentials. The history holds no credentials, so `rollback` keeps the new ones.
  edits:
    - name: job-certificate
      base: *schedule
      edit: { backup: { client: { cert: lab.pki/admin.pem, key: lab.pki/admin-key.pem } } }
      restarts: false
      rollback: keeps-job
      says: [install the backup timer]
    - name: password
      base: { auth: { password: { file: password } } }
      edit: { auth: { user: second, password: { file: null, command: cat password } } }
      restarts: false

- keys: [clients]
  treatment: applied
  does: Users and rights change last. A lost right to read closes all client connections. Only `absent` removes a user, and a deleted entry is refused. `rollback` changes none. A client of Kubernetes ends the default compaction, with restarts.
  edits:
    - name: new-clients
      # The inventory from before the edit is deployed again, and must not lack an entry then.
      base: { clients: { web: { absent: true }, pg-main: { absent: true }, k8s: { absent: true, user: apiserver-etcd-client } } }
      edit:
        clients:
          web: { absent: null, write: [/web/], gateway: true, password: { file: password } }
          pg-main: { absent: null, kind: patroni, scope: main, password: { command: cat password } }
          k8s: { absent: null, kind: kubernetes }
      # The members restart, since Kubernetes ends their default compaction.
      says: ["add the user `apiserver-etcd-client` with all rights", "may read and write the keys below /service/main/"]
    - name: fewer-rights
      base: { clients: { shop: { write: [/shop/, /shared/] }, old: { read: [/] } } }
      edit: { clients: { shop: { write: [/shop/], read: [/shared/] }, old: { absent: true } } }
      restarts: false
      says: [loses the right to write the keys below /shared/, "delete the user `old`"]
    - name: deleted-client
      base: { clients: { shop: { write: [/shop/] }, old: { read: [/] } } }
      edit: { clients: { old: null } }
      outcome: refused
      says: ["old: { absent: true }"]
    - name: deleted-clients
      base: { clients: { shop: { write: [/shop/] } } }
      edit: { clients: null }
      outcome: refused
      says: ["shop: { absent: true }"]
    - name: deleted-password
      base: { clients: { shop: { write: [/shop/], password: { file: password } } } }
      edit: { clients: { shop: { password: null } } }
      restarts: false
      says: ["replace the password of `shop`"]

- keys: [auth.enabled]
  treatment: applied
  does: "`true` needs `--cut-off-clients` in a cluster that is in use, and `false` needs `--disable-auth`. `rollback` changes neither."
  edits:
    - { name: auth-off, edit: { auth: { enabled: false } }, with_auth: refused, restarts: false }

- keys: [auto_maintain]
  treatment: applied
  does: The members start or stop their own maintenance. Nothing restarts.
  edits:
    - { name: no-maintenance, edit: { auto_maintain: false }, restarts: false, says: ["auto_maintain: none → false"] }

- keys: [confirm]
  treatment: none
  does: Only the controller reads this key, before it asks a question.

- keys: [backup.encrypt.identity, backup.targets.credentials, backup.targets.ssh]
  treatment: none
  does: Only commands on the controller read these keys, when they store, prune or open backups.

- keys: [backup.without_v2_keys]
  treatment: none
  does: Only `backup` and `deploy` read this key, when they find v2 keys.

- keys: [ssh]
  treatment: none
  does: These keys say how the controller logs in. No file on a host depends on them.

- keys: [release]
  treatment: applied
  does: The members restart if the archive has another digest. An archive that does not match `sha256` is refused.
  edits:
    - { name: archive, edit: { release: { url: null, archive: $ARCHIVE } }, restarts: false }
    - { name: binaries, edit: { release: { url: null, binaries: release } }, says: [use the release in], lab_only: it packs a release }
    - name: digest
      edit: { release: { sha256: { amd64: &digest aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa, arm64: *digest } } }
      outcome: refused
      says: [aaaaaaaa]
      lab_only: it reads a release

# No edit can follow this one on the same cluster.
- keys: [etcd.version]
  treatment: passes
  does: The members restart once for each minor version on the way. `rollback` returns only within a minor version.
  edits:
    - { name: version, edit: { etcd: { version: $NEXT_VERSION } }, rollback: refused, says: ["→ $NEXT_VERSION"] }
