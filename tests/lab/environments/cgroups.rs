//! A member in QEMU with a kernel of its own, in each version of cgroups: it waits for its quorum, is the survivor of a recovery, is
//! killed at a limit of memory, and is frozen. The lab's containers share one layout of cgroups, and enforce no limit.
//!
//! With `ETCD_HA_RECORD_HOSTS=1`, the tests record the host in these states for the scripts' tests without root.

use crate::members::Members;
use crate::program::REPOSITORY;
use crate::site::{Inventory, Ran, Site};
use crate::systems::{for_emulation, on_last};
use crate::waiting::eventually;
use serde_json::Value;
use std::path::Path;
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(300);
const PATIENT_CHANGE: &str = "--health-timeout 300";
const PATIENT_QUERY: &str = "--timeout 30";

/// What differs between the two machines.
struct System {
    /// The kind for `lab machine`, and the folder of its recordings.
    kind: &'static str,
    /// The types of the file systems below `/sys/fs/cgroup`.
    file_systems: &'static str,
    systemd: &'static str,
    /// A script that limits the unit's memory, and the drop-in that it writes.
    limit_memory: &'static str,
    drop_in: &'static str,
    freeze: &'static str,
}

const DEBIAN_12: System = System {
    kind: "cgroups-v1",
    file_systems: "cgroup",
    systemd: "systemd 252 ",
    limit_memory: "mkdir -p /etc/systemd/system/etcd.service.d
        printf '[Service]\\nMemoryMax=10M\\n' >/etc/systemd/system/etcd.service.d/limits.conf
        systemctl daemon-reload",
    drop_in: "/etc/systemd/system/etcd.service.d/limits.conf",
    // systemd does not use the freezer of v1.
    freeze: "mkdir -p /sys/fs/cgroup/freezer/paused && cd /sys/fs/cgroup/freezer/paused &&
        systemctl show etcd -p MainPID --value >cgroup.procs && echo FROZEN >freezer.state &&
        until grep -qx FROZEN freezer.state; do sleep 0.1; done",
};

const DEBIAN_13: System = System {
    kind: "cgroups-v2",
    file_systems: "cgroup2",
    systemd: "systemd 257 ",
    limit_memory: "systemctl set-property etcd MemoryMax=10M",
    drop_in: "/etc/systemd/system.control/etcd.service.d/50-MemoryMax.conf",
    freeze: "systemctl freeze etcd",
};

pub fn an_emulated_debian_12_has_cgroups_v1() {
    Machine::deploy(&DEBIAN_12).play_all_faults();
}

pub fn an_emulated_debian_13_has_cgroups_v2() {
    let machine = Machine::deploy(&DEBIAN_13);
    machine.play_all_faults();
    machine.kill_while_frozen();
}

/// A cluster whose node03 is a machine.
struct Machine {
    site: Site,
    system: &'static System,
}

impl Machine {
    fn deploy(system: &'static System) -> Self {
        let site = Site::up(2);
        site.lab.run(&["machine", "node03", system.kind]);
        site.write(&for_emulation(&site));
        let machine = Self { site, system };
        let file_systems = machine.on_host("findmnt -rno FSTYPE -t cgroup,cgroup2 | sort -u");
        assert_eq!(file_systems, system.file_systems);
        assert!(machine.on_host("systemctl --version").starts_with(system.systemd));
        machine.change("deploy").is_healthy(3);
        machine
    }

    fn play_all_faults(&self) {
        self.recover_while_it_waits_for_its_quorum();
        self.follow_advice_out_of_oom_loop();
        self.continue_and_restart_while_frozen();
        self.replace_data_while_frozen();
    }

    fn recover_while_it_waits_for_its_quorum(&self) {
        self.put("before the loss");
        self.lose_other_members();
        self.on_host("systemctl restart --no-block etcd");
        let is_waiting = "systemctl show etcd -p SubState --value; ss -Hltn 'sport = :2380' | wc -l";
        eventually("etcd waits for its quorum", LIMIT, || self.on_host(is_waiting) == "start\n1");
        self.record("waiting", "start");
        self.explain("").says(&["no quorum"]).never_says(&["another etcd", "kill "]);
        self.change("recover --from node03 --yes-restore lab");
        self.assert_value("before the loss");
    }

    fn follow_advice_out_of_oom_loop(&self) {
        self.on_host(&format!("{} && systemctl restart --no-block etcd", self.system.limit_memory));
        let count_kills = || self.on_host("dmesg | grep -c 'Killed process .* (etcd)' || :").parse::<u32>().unwrap();
        eventually("the kernel kills etcd again and again", LIMIT, || count_kills() >= 3);
        self.record("oom-killed", "auto-restart");
        self.record("started-after-oom-kill", "start");

        let finding = self.find_fault();
        assert_eq!(finding["kind"], "out-of-memory", "{finding}");
        assert!(finding["cause"].as_str().unwrap().contains("limit of 10"), "{finding}");
        let steps = finding["next"].as_array().unwrap();
        let edit = format!("raise or remove `MemoryMax` in {} ", self.system.drop_in);
        assert!(steps[0]["do"].as_str().unwrap().starts_with(&edit), "{finding}");
        let commands: Vec<&str> = steps.iter().filter_map(|step| step["type"].as_str()).collect();
        assert_eq!(commands.len(), 1, "a command besides the reload would meet the limit: {finding}");

        self.on_host(&format!("sed -i 's/^MemoryMax=.*/MemoryMax=1G/' {}", self.system.drop_in));
        self.site.run_printed_line(commands[0].strip_prefix("etcd-ha ").unwrap()).exits(0);
        eventually("etcd is ready", LIMIT, || self.read_property("ActiveState") == "active");
        self.assert_value("before the loss");
        self.on_host(&format!("rm {} && systemctl daemon-reload", self.system.drop_in));
    }

    fn continue_and_restart_while_frozen(&self) {
        let process = self.freeze();
        self.record("frozen", "running");
        self.explain("").says(&["its control group is frozen", "etcd-ha repair"]);
        self.change("repair --yes");
        assert_eq!(self.read_property("MainPID"), process);

        self.stop_frozen_member_by("restart --limit node03");
        self.stop_frozen_member_by("stop --yes");
        assert_eq!(self.read_property("MainPID"), "0");
        self.change("start").is_healthy(3);

        let settings = for_emulation(&self.site).settings + "snapshot-count: 1001\n";
        self.site.write(&Inventory { settings, ..for_emulation(&self.site) });
        self.stop_frozen_member_by("deploy");
        self.assert_value("before the loss");
    }

    fn replace_data_while_frozen(&self) {
        self.put("only in the deleted files");
        self.freeze();
        self.on_host("rm /var/lib/etcd/member/wal/*.wal /var/lib/etcd/member/snap/db");
        self.change("repair --yes").says(&["write the deleted data files back"]);
        self.assert_value("only in the deleted files");

        self.put("in the backup");
        self.site.run("backup").exits(0);
        self.put("after the backup");
        self.stop_frozen_member_by("restore latest --yes-restore lab");
        self.assert_value("in the backup");

        self.put("only on the survivor");
        self.lose_other_members();
        self.stop_frozen_member_by("recover --from node03 --yes-restore lab");
        self.assert_value("only on the survivor");
    }

    /// systemd 257 keeps such a unit frozen until the next boot.
    fn kill_while_frozen(&self) {
        self.freeze();
        self.on_host("systemctl kill -s KILL etcd");
        eventually("the restart has failed", LIMIT, || self.read_property("SubState") == "auto-restart-queued");
        self.record("killed-while-frozen", "auto-restart-queued");
        let finding = self.find_fault();
        assert_eq!(finding["kind"], "frozen-unit", "{finding}");
        assert_eq!(finding["next"][0]["do"], "reboot the host", "{finding}");

        let other_processes = [self.site.pid(1), self.site.pid(2)];
        self.site.run("restore latest --yes-restore lab").exits(1).says(&["reboot that host"]);
        assert_eq!([self.site.pid(1), self.site.pid(2)], other_processes);
    }

    /// Freezes the member, and checks that it gets to handle SIGTERM during this command. At its timeout, systemd would kill it.
    #[track_caller]
    fn stop_frozen_member_by(&self, words: &str) {
        let process = self.freeze();
        let ran = self.change(words);
        assert_ne!(self.read_property("MainPID"), process, "{}", ran.report());
        let log = self.on_host(&format!("journalctl -b -o cat _PID={process} | tail -n 200"));
        assert!(log.contains("received signal; shutting down"), "{}\n{log}", ran.report());
    }

    /// Freezes the member, and returns its process ID once the others have a leader or are down.
    fn freeze(&self) -> String {
        self.on_host(self.system.freeze);
        if self.site.pid(1) != 0 {
            let read = format!("{} get key", Members::of(&self.site, 3).etcdctl_line(1));
            eventually("the others serve", LIMIT, || self.site.lab.exec("node01", &read).status.success());
        }
        self.read_property("MainPID")
    }

    fn lose_other_members(&self) {
        for host in [1, 2] {
            self.site.lab.break_member(host, "stop delete-data");
        }
    }

    /// Writes the key, and waits until the machine has the value.
    fn put(&self, value: &str) {
        Members::of(&self.site, 3).etcdctl(1, &format!("--command-timeout 60s put key '{value}'"));
        self.assert_value(value);
    }

    /// Reads the key through each member, with the etcdctl of node01.
    #[track_caller]
    fn assert_value(&self, value: &str) {
        for host in 1..=3 {
            let etcdctl = Members::of(&self.site, 3).etcdctl_line(host);
            let read = format!("{etcdctl} --dial-timeout 60s --command-timeout 60s get key --print-value-only");
            assert_eq!(self.site.lab.read("node01", &read), value, "through host {host}");
        }
    }

    #[track_caller]
    fn change(&self, words: &str) -> Ran {
        let ran = self.site.run(&format!("{words} {PATIENT_CHANGE}")).exits(0);
        eprintln!("{}: {words}: {:.0?}", self.system.kind, ran.took);
        ran
    }

    #[track_caller]
    fn explain(&self, flags: &str) -> Ran {
        self.site.run(&format!("explain {PATIENT_QUERY} {flags}")).exits(3)
    }

    /// Returns the fault that `explain` finds on the machine, as JSON.
    #[track_caller]
    fn find_fault(&self) -> Value {
        let ran = self.explain("-o json");
        let mut findings = ran.stdout.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
        let fault = findings.find(|finding| finding["host"] == "node03" && finding["fault"] == true);
        fault.unwrap_or_else(|| panic!("{}", ran.report()))
    }

    #[track_caller]
    fn on_host(&self, script: &str) -> String {
        on_last(&self.site, script)
    }

    #[track_caller]
    fn read_property(&self, name: &str) -> String {
        self.on_host(&format!("systemctl show etcd -p {name} --value"))
    }

    /// Records the host once its unit has this sub-state, if `ETCD_HA_RECORD_HOSTS` is set.
    fn record(&self, name: &str, sub_state: &str) {
        if std::env::var_os("ETCD_HA_RECORD_HOSTS").is_none() {
            return;
        }
        let recording = self.on_host(&format!("set -- {sub_state}\n{}", include_str!("record_member.sh")));
        let recordings = Path::new(REPOSITORY).join("crates/operations/tests/host_scripts/recorded");
        let folder = recordings.join(self.system.kind);
        std::fs::create_dir_all(&folder).unwrap();
        std::fs::write(folder.join(format!("{name}.txt")), recording + "\n").unwrap();
    }
}
