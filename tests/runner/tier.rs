//! Which tests a run includes, and how much CPU time they may take.

/// The lab tests of `make test`: the main paths. Each entry of these lists is the beginning of test names.
const QUICK: &[&str] = &[
    "adoption::private_instances",
    "backups::a_backup_is_proven",
    "change::a_change_that_prevents_the_start",
    "control_plane::keys_are_put_back",
    "deploy::",
    "harm::a_recovery",
    "lock::only_one",
    "membership::members_move_and_leave",
    "quiet::no_write_fails_in_a_rolling_change",
    "repair::repair_leaves",
    "restore::a_backup_is_restored_onto_other_hosts",
    "rotation::a_revoked_client",
    "status::",
];

/// What CI adds: the strict tests of failed writes, and a lab test of each further capability.
const CI: &[&str] = &[
    "audit::",
    "auto_maintain::a_full_cluster",
    "buckets::rclone",
    "certs::only_clients",
    "change::members_are_restarted_stopped_started_and_rolled_back",
    "check::check_finds",
    "client_networks::a_deploy",
    "clients::prometheus",
    "clues::the_changed_file_of_our",
    "compression::the_job",
    "control_plane::a_put_back_spares",
    "copies::a_password",
    "copies::an_old_copy",
    "ctl::",
    "declared_rights::",
    "defaults::the_shortest",
    "ended_access::a_restore",
    "explain::damaged_files",
    "failed_restore::only_an_undo",
    "failed_restore::the_old_members",
    "harm::",
    "host_keys::trust_learns",
    "inventories::folders",
    "inventories::prod_yaml",
    "json_fields::",
    "layout1::a_cluster_with_expired",
    "life::the_main_commands",
    "login::",
    "logs::",
    "maintain::space",
    "mishaps::a_disconnected_host",
    "one_cluster::the_mark",
    "only_ca::",
    "outvoted::the_only_member",
    "peer_port::clients_stay_out",
    "peer_port::a_member_that_has_left",
    "playbooks::the_deploy_playbook",
    "probe::a_drill",
    "processes::suspended_members",
    "questions::",
    "quiet::a_frozen_leader",
    "quiet::a_power_cut",
    "quiet::five_edits",
    "quiet::hosts_reboot",
    "quiet::no_write_fails",
    "quiet::scripts_and_queries",
    "restore::a_restore_goes_on",
    "restored_logins::a_restore_gives",
    "restored_revocations::",
    "restored_writes::",
    "returning_hosts::hosts_that_missed",
    "rewind::a_deleted_prefix",
    "rollback::a_rollback_after_a_failed",
    "schedule::an_accepted",
    "silent_hosts::a_lone_survivor_opens",
    "silent_loss::reinstalled",
    "sources_of_data::a_log",
    "sources_of_data::another",
    "sources_of_data::data_",
    "stand_ins::explain_looks",
    "takeover::a_takeover_keeps",
    "unattended::backups_are_spread",
    "undelete::each_key",
    "usage::",
    "users::declared_rights",
    "work_tree::",
];

/// The long tests without hosts that `make test` leaves to CI.
const LONG_TESTS: &[&str] = &[
    "backup::retention::year_tests::",
    "dead_hosts::",
    "edits::a_rollback_undoes_a_deploy_with_new_backup",
    "edits::no_watch_outlasts",
    "every_state_has_a_way_out",
    "many_hosts::a_thousand_hosts_can_be_observed",
    "mutants::",
    "shellcheck::no_script_has_an_unset_variable",
];

/// The tests of any group that have time limits. A test that reaches a limit fails unless it is listed here.
const TIMED: &[&str] = &[
    "broken::",
    "certs::client_certificates_work",
    "connecting::",
    "ctl::",
    "faults::faults_",
    "health::health_reports",
    "hostile::",
    "lock::the_next_run",
    "mishaps::the_next_run",
    "operations::tasks::tests::scripts::an_unpacked_etcd",
    "power::members_recover",
    "privilege::only_sudo",
    "quiet::no_write_fails_in_a_replacement",
    "quiet::the_probe",
    "refusals::a_deploy_does_not_touch_unsuitable",
    "release::remote::times_out",
    "report::a_stopped_terminal",
    "sizes::the_newest_version",
    "soak::a_killed_restore",
    "soak::the_same_command",
    "ssh::connect::",
    "ssh::exec::",
    "ssh::host_key::tests::",
    "status::",
    "takeover::expired_certificates",
];

/// The lab tests with real kubelets. Only the tier `kubeadm` has them, since most machines lack cgroups v1.
const KUBEADM: &[&str] = &["quiet::kubeadm_"];

/// A test that prints this fails unless [`KUBEADM`] lists it.
pub const NEEDS_CGROUPS_V1: &str = "this test needs cgroups v1";

/// The tests in the lab's program that need no hosts.
const WITHOUT_HOSTS: &[&str] = &[
    "life::every_subcommand",
    "soak::ledger::",
    "soak::quorum::",
    "soak::report::",
    "soak::restores::",
    "soak::schedule::",
    "targets::",
];

#[derive(Clone, Copy, PartialEq)]
pub enum Group {
    /// Unit and hermetic tests.
    Plain,
    /// They only compute, and get the CPU time that the labs leave.
    Simulation,
    Lab,
    /// Lab tests that need the machine to themselves.
    Quiet,
}

impl Group {
    pub fn of_lab_test(name: &str) -> Self {
        if lists(WITHOUT_HOSTS, name) {
            Self::Plain
        } else if name.starts_with("quiet::") {
            Self::Quiet
        } else {
            Self::Lab
        }
    }
}

#[derive(Clone, Copy, PartialEq)]
pub enum Tier {
    Quick,
    Ci,
    Full,
    Kubeadm,
    /// The benchmark that checks time limits, one test at a time.
    Limits,
}

fn lists(list: &[&str], name: &str) -> bool {
    list.iter().any(|beginning| name.starts_with(beginning))
}

/// The entries of all lists. Each has to select a test, so that a renamed test cannot leave its tier unnoticed.
pub fn entries() -> Vec<&'static str> {
    [QUICK, CI, LONG_TESTS, TIMED, KUBEADM, WITHOUT_HOSTS].concat()
}

impl Tier {
    pub fn named(name: &str) -> Option<Self> {
        [Self::Quick, Self::Ci, Self::Full, Self::Kubeadm, Self::Limits].into_iter().find(|tier| tier.name() == name)
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Quick => "quick",
            Self::Ci => "ci",
            Self::Full => "full",
            Self::Kubeadm => "kubeadm",
            Self::Limits => "limits",
        }
    }

    pub fn includes(self, name: &str, group: Group) -> bool {
        match (self, group) {
            (Self::Limits, _) => lists(TIMED, name),
            (Self::Kubeadm, _) => lists(KUBEADM, name),
            (Self::Full, _) => !lists(KUBEADM, name),
            (Self::Quick, Group::Plain | Group::Simulation) => !lists(LONG_TESTS, name),
            (Self::Ci, Group::Plain | Group::Simulation) => true,
            (Self::Quick, _) => lists(QUICK, name),
            (Self::Ci, _) => lists(QUICK, name) || lists(CI, name),
        }
    }

    /// The number of simulated histories. CI adds those that cover all pairs.
    pub fn histories(self) -> u32 {
        if self == Self::Full { 20_000 } else { 300 }
    }

    /// CPU seconds, with those of the lab's hosts. Two cores provide about 100 a minute, since some tests run alone.
    pub fn budget(self) -> Option<f64> {
        match self {
            Self::Quick => Some(1_000.0),
            Self::Ci => Some(2_100.0),
            Self::Full | Self::Kubeadm | Self::Limits => None,
        }
    }
}
