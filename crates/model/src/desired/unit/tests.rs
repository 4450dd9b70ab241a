use super::*;
use crate::inventory::Inventory;

/// The unit of a member, if the inventory also has these sections.
fn unit_with(sections: &str) -> String {
    let text = format!("cluster: prod\n{sections}hosts: [{{ name: node01, address: 10.19.0.55 }}]\n");
    unit(&Inventory::parse(std::path::Path::new("prod.yaml"), &text, None).unwrap().hosts[0])
}

#[test]
fn the_unit() {
    assert_eq!(
        unit_with(""),
        "# Written by etcd-ha; changes made here are undone by the next deploy.
[Unit]
Description=etcd
Documentation=https://etcd.io/docs/
Wants=network-online.target
After=network-online.target
# Mount the data disk first. If that fails, every start tries it again, which `RequiresMountsFor=` would not.
Wants=var.mount var-lib.mount var-lib-etcd.mount
After=var.mount var-lib.mount var-lib-etcd.mount
# Restart etcd without a limit.
StartLimitIntervalSec=0

[Service]
# etcd reports ready once it has published itself through raft, which needs a quorum.
Type=notify
TimeoutStartSec=infinity
User=etcd
Group=etcd
# `DefaultEnvironment=` of systemd may name a proxy. Members reach each other only without one.
Environment=NO_PROXY=*
# It may also set options of etcd. These would take the member out of its cluster, or lose data.
UnsetEnvironment=ETCD_CONFIG_FILE ETCD_DISCOVERY ETCD_DISCOVERY_SRV ETCD_FORCE_NEW_CLUSTER ETCD_PROXY ETCD_UNSAFE_NO_FSYNC ETCD_WAL_DIR
EnvironmentFile=/etc/etcd/active/etcd.conf
EnvironmentFile=-/etc/etcd/join
# During a restore, this keeps clients out until the data is verified.
EnvironmentFile=-/etc/etcd/fence
# If the data disk is not mounted, there may be old data in the folder below the mount point.
ExecStartPre=+/bin/sh -c '! systemctl is-failed --quiet /var /var/lib /var/lib/etcd || \\
  { echo \"etcd is not started: the disk for /var/lib/etcd cannot be mounted\" >&2; exit 1; }'
# A member that has lost its data must not start with its old ID: it would vote without the writes that it has confirmed,
# and the cluster could lose them. Only the first start works without data: `join` allows it, and is deleted afterwards.
ExecStartPre=+/bin/sh -c 'for file in /var/lib/etcd/member/wal/*.wal /etc/etcd/join; do [ ! -e \"$$file\" ] || exit 0; done; \\
  echo \"etcd is not started: there is no write-ahead log in /var/lib/etcd/member/wal\" >&2; exit 1'
# Without its database, etcd would build one from the log, which lacks restored keys, users and roles.
ExecStartPre=+/bin/sh -c '[ -s /var/lib/etcd/member/snap/db ] || [ -e /etc/etcd/join ] || \\
  { echo \"etcd is not started: there is no database at /var/lib/etcd/member/snap/db\" >&2; exit 1; }'
ExecStart=/etc/etcd/active/bin/etcd
ExecStartPost=+/bin/sh -c '[ ! -e /etc/etcd/join ] || { rm /etc/etcd/join && sync /etc/etcd; }'
# Close the connections of clients first, which then ask another member. etcd answers requests that are open when it stops at its HTTP
# gateway with errors, after which Patroni demotes its primary. Meanwhile it is suspended: systemd sends SIGCONT together with SIGTERM.
ExecStop=-+/bin/sh -c 'if [ -n \"$$MAINPID\" ]; then kill -STOP \"$$MAINPID\"; ss -K state established \"( sport = :2379 )\" >/dev/null; fi'
Restart=always
RestartSec=2
# A former leader that stops waits for the answer of a host that is gone, up to 15 minutes. Its writes are in its log.
TimeoutStopSec=20
LimitNOFILE=65536
# If memory runs out, the kernel kills nearly all other processes first.
OOMScoreAdjust=-999

# Sandboxing. The following restrictions are not set:
# PrivateNetwork=, IPAddressDeny=, RestrictAddressFamilies=AF_INET AF_INET6: peers and clients connect from any address, and
#   authenticate with certificates.
# RestrictAddressFamilies=AF_UNIX: etcd uses a socket to tell systemd that it is ready.
# ProcSubset=: the Go runtime and etcd's metrics also read files in /proc that are not about processes.
# PrivateUsers=: needs user namespaces, which many kernels do not support.
# RootDirectory=: etcd needs the release and the system's certificates.
# DeviceAllow=: ProtectClock= allows reading the clock device.
NoNewPrivileges=yes
CapabilityBoundingSet=
AmbientCapabilities=
PrivateDevices=yes
PrivateTmp=yes
ProtectControlGroups=yes
ProtectHome=yes
ProtectKernelLogs=yes
ProtectKernelModules=yes
ProtectKernelTunables=yes
ProtectProc=invisible
ProtectSystem=strict
ReadWritePaths=/var/lib/etcd
ProtectClock=yes
ProtectHostname=yes
RemoveIPC=yes
RestrictAddressFamilies=AF_INET AF_INET6 AF_UNIX
RestrictNamespaces=yes
RestrictRealtime=yes
RestrictSUIDSGID=yes
LockPersonality=yes
MemoryDenyWriteExecute=yes
SystemCallArchitectures=native
SystemCallFilter=@system-service
SystemCallFilter=~@privileged @resources
UMask=0077

[Install]
WantedBy=multi-user.target
"
    );
}

/// `systemd-escape --path --suffix=mount` gives the same.
#[test]
fn the_units_that_mount_a_path() {
    for (path, want) in [
        ("/data", vec!["data.mount"]),
        ("/srv/etcd-1/a@b+c", vec!["srv.mount", r"srv-etcd\x2d1.mount", r"srv-etcd\x2d1-a\x40b\x2bc.mount"]),
        ("/.hidden/.d", vec![r"\x2ehidden.mount", r"\x2ehidden-.d.mount"]),
    ] {
        assert_eq!(parents(path).into_iter().map(mount_unit).collect::<Vec<_>>(), want);
    }
}

#[test]
fn a_unit_does_not_hide_the_paths_that_it_needs() {
    for (path, hidden) in
        [("/var/lib/etcd", true), ("/homes/etcd", true), ("/home/ops/etcd", false), ("/root/etcd", false)]
    {
        let unit = unit_with(&format!("paths: {{ data: {path} }}\n"));
        assert_eq!(
            (unit.contains("\nProtectHome=yes\n"), unit.contains("\n# ProtectHome=: ")),
            (hidden, !hidden),
            "{path}"
        );
    }
}

#[test]
fn a_unit_lets_etcd_write_its_log_files_below_var_log() {
    for (outputs, want) in [
        ("stderr", vec![]),
        ("/var/log/etcd/etcd.log", vec!["LogsDirectory=etcd"]),
        ("stderr,/var/log/etcd/etcd.log,/var/log/etcd/more.log", vec!["LogsDirectory=etcd"]),
        ("/var/log/db/etcd/a.log,/var/log/other/b.log", vec!["LogsDirectory=db/etcd other"]),
        // Its folder is not etcd's own, and made by nobody.
        ("/var/log/etcd.log", vec![]),
        ("/srv/etcd.log", vec![]),
    ] {
        let unit = unit_with(&format!("etcd: {{ settings: {{ log-outputs: \"{outputs}\" }} }}\n"));
        let lines: Vec<&str> = unit.lines().filter(|line| line.starts_with("LogsDirectory")).collect();
        assert_eq!(lines, want, "{outputs}");
    }
}

#[test]
fn a_unit_with_a_log_on_its_own_disk_and_less_hardening() {
    let unit = unit_with("paths: { wal: /srv/wal }\nhardening: minimal\n");
    assert!(unit.contains(" srv-wal.mount") && unit.contains(" /srv/wal/wal/*.wal "), "{unit}");
    assert!(unit.contains("NoNewPrivileges=yes") && !unit.contains("ProtectSystem"), "{unit}");
}

#[test]
fn memory_can_be_locked_only_if_the_settings_ask_for_it() {
    for (version, state, want) in [("3.5.16", true, true), ("3.6.14", true, true), ("3.6.14", false, false)] {
        let text = unit_with(&format!("etcd: {{ version: {version}, settings: {{ memory-mlock: {state} }} }}\n"));
        assert_eq!(text.contains("\nLimitMEMLOCK=infinity\n"), want, "{version} {state}");
    }
}
