//! The shell functions that scripts share, and how a script for a member is assembled.

use super::scripts::{
    CreateConfigScript, EnterConfigScript, MemberScript, ObserveScript, PodMemberScript, ReturnManifestsScript,
    RollbackScript,
};
use common::script::ScriptSection;
use model::desired::addresses::own_address;
use model::host::{HostLayout, LAYOUT1_MARK, MARK, Supervisor, run_own};
use model::inventory::Host;
use std::sync::LazyLock;

/// `require_visible PATH`: for a script that takes a missing file for an answer, and may run without root.
pub const VISIBLE: &str = include_str!("visible.sh");
/// `v KEY VALUE`, `is_numbered FILE` and `exposed_part PATH`: for names and paths that another user may have chosen.
pub const UNTRUSTED: &str = include_str!("untrusted.sh");
/// `as_user USER COMMAND...`: a command with the user's rights.
pub const AS_USER: &str = model::host::AS_USER;
/// Sets `from` to the address from which the user connected.
pub const ORIGIN: &str = include_str!("origin.sh");
/// `started PID`: prints how a process of etcd was started.
pub const STARTED: &str = include_str!("started.sh");
/// `retire KIND CAUSE`, `is_retired_by KIND` and `unretire`: write, read and remove the mark at `$RETIRED`.
pub const RETIRE: &str = include_str!("retire.sh");
/// `block_start FILE` and `unblock_start`: keep other units from starting a stopped member.
pub const START_BLOCK: &str = include_str!("start_block.sh");
/// `file_contexts` and `path_in_policy`: where and under which path the SELinux policy has the rule for a folder.
pub const SELINUX: &str = include_str!("selinux.sh");
/// `mark_connections FILE`: sets the mark at [`HostLayout::connection_mark`], which the task `close_connections` acts on.
pub const MARK_CONNECTIONS: &str = include_str!("mark_connections.sh");
/// `input_logged`, `output_logged` and `refuse_logged_output`.
pub const SUDO_LOG: &str = include_str!("sudo_log.sh");
/// `wal_head LENGTH FILE`, and the functions of [`SUDO_LOG`].
pub const WAL_HEAD: &str = concat!(include_str!("sudo_log.sh"), include_str!("wal_head.sh"));
/// `of_disk NAME`: whether a file belongs to the disk that is mounted at its folder.
pub(super) const OF_DISK: &str = include_str!("of_disk.sh");
/// `work` and `incoming_snapshot`: how much process `$pid` has worked, and how much of a snapshot it has received.
pub const WORK: &str = include_str!("work.sh");
/// `find_deleted_files PID`: the data files that only a process still has.
pub const DELETED_FILES: &str = include_str!("deleted_files.sh");
/// `find_frozen_group PID`: the control group of a process, if it is frozen.
pub const FREEZER: &str = include_str!("freezer.sh");
/// `thaw_process PID`, `thaw_unit` and `stop_unit`. They need [`FREEZER`].
pub const STOP_UNIT: &str = include_str!("stop_unit.sh");
/// `is_layout1` and `each_found`: the generations of a host with layout 1.
pub(super) const LAYOUT1: &str = include_str!("layout1.sh");
/// The functions of each script that works on a member.
pub(super) static MEMBER_FUNCTIONS: LazyLock<String> = LazyLock::new(|| MemberScript::DEFINITION.code());

/// The script that observes a host, without its inputs. Comment lines are left out, since each run sends it to each host.
pub(super) static OBSERVATION: LazyLock<String> = LazyLock::new(|| {
    let code = ObserveScript::DEFINITION.code();
    code.split_inclusive('\n').filter(|line| !line.trim_start().starts_with("# ")).collect()
});

/// Shell code that uses the inputs and functions of [`MemberScript`].
pub type MemberSection = ScriptSection<MemberScript<'static>>;

/// Returns a whole script that runs `steps` in the member's config folder, with the functions that start, ask and stop the member.
#[must_use]
pub fn member_script(host: &Host, steps: MemberSection) -> String {
    // A member that another tool has set up has no config folder of ours before its takeover.
    let creates_config = host.adopted.is_some();
    assemble_member_script(host, steps, creates_config)
}

/// Like [`member_script`], for a host that has kept its data but may have lost its config folder, as after a reinstallation.
#[must_use]
pub fn member_script_for_kept_disk(host: &Host, steps: MemberSection) -> String {
    let creates_config = true;
    assemble_member_script(host, steps, creates_config)
}

fn assemble_member_script(host: &Host, steps: MemberSection, creates_config: bool) -> String {
    let mut enter_config = EnterConfigScript.section();
    if creates_config {
        enter_config = CreateConfigScript.section().followed_by(enter_config);
    }
    let layout = HostLayout::of(host);
    let script = MemberScript {
        config: &layout.paths.config,
        bin: &layout.paths.bin,
        layout1_mark: &LAYOUT1_MARK,
        unit: &layout.unit,
        unit_file: &layout.unit_file(),
        timer: &layout.timer(),
        run_rollback: &build_rollback_command(&layout),
        endpoint: &own_address(host).url(),
        peer_port: &host.peer_port,
    };
    let supervisor_functions = match host.supervisor() {
        Supervisor::OwnUnit | Supervisor::OtherUnit(_) => MemberSection::empty(),
        Supervisor::Kubelet => build_pod_functions(&layout, host.peer_port),
    };
    script.followed_by(enter_config.followed_by(supervisor_functions).followed_by(steps))
}

/// Returns the shell functions that stop and start a member in a static pod.
fn build_pod_functions(layout: &HostLayout, peer_port: u16) -> MemberSection {
    const RETURN_UNIT: &str = "etcd-ha-return-manifests";
    let data = &layout.paths.data;
    let wal_folder = &layout.wal;
    let return_script = ReturnManifestsScript { data, wal_folder, peer_port: &peer_port, return_unit: &RETURN_UNIT };
    let functions = PodMemberScript {
        data,
        wal_folder,
        pod_folder: &layout.pod_folder(),
        return_unit: &RETURN_UNIT,
        return_script: &format!("{MARK}\n{}", return_script.text()),
        run_return: &run_own(&layout.paths.config, "return.sh", ""),
    };
    functions.section()
}

/// Returns the script that brings back the files from before the last change, unless the member at the client URL `endpoint`
/// becomes healthy with the new ones.
///
/// A start may take `longest` seconds as long as it makes progress: `busy` units of [`WORK`] within two seconds.
#[must_use]
pub fn rollback_script(host: &Host, endpoint: &str, longest: u64, busy: u64) -> String {
    let layout = HostLayout::of(host);
    let script = RollbackScript {
        config: &layout.paths.config,
        unit: &layout.unit,
        unit_file: &layout.unit_file(),
        timer: &layout.timer(),
        run_rollback: &build_rollback_command(&layout),
        endpoint: &endpoint,
        peer_port: &host.peer_port,
        longest: &longest,
        busy: &busy,
        data: &host.paths.data,
    };
    script.text()
}

/// Returns the shell command with which systemd runs the rollback script that is stored in the config folder.
fn build_rollback_command(layout: &HostLayout) -> String {
    run_own(&layout.paths.config, "rollback.sh", "")
}

#[cfg(test)]
mod tests {
    use super::*;
    use common::testing::shells;
    use model::host::ENTER;
    use std::fs::{Permissions, create_dir_all, set_permissions};
    use std::os::unix::fs::{PermissionsExt as _, symlink};

    #[test]
    fn another_users_link_leads_only_to_a_config_folder_of_ours() {
        let folder = tempfile::tempdir().unwrap();
        let top = folder.path().canonicalize().unwrap();
        create_dir_all(top.join("app")).unwrap();
        set_permissions(top.join("app"), Permissions::from_mode(0o777)).unwrap();
        for (name, text, mode, is_entered) in [
            ("ours", model::host::MARK, 0o755, true),
            ("other", "", 0o755, false),
            ("open", model::host::MARK, 0o777, false),
        ] {
            create_dir_all(top.join(name)).unwrap();
            std::fs::write(top.join(name).join("etcd.conf"), text).unwrap();
            set_permissions(top.join(name), Permissions::from_mode(mode)).unwrap();
            symlink(top.join(name), top.join("app").join(name)).unwrap();
            for shell in shells(&common::testing::SHELLS) {
                let script = format!("set -eu\n{ENTER}enter_config \"$1\"");
                let mut command = common::testing::command(shell);
                let ran = command.args(["-c", &script, "sh"]).arg(top.join("app").join(name)).output().unwrap();
                assert_eq!(ran.status.success(), is_entered, "{shell} {name}: {ran:?}");
            }
        }
    }

    #[test]
    fn enter_follows_links_only_where_no_other_user_can_create_them() {
        let folder = tempfile::tempdir().unwrap();
        let top = folder.path().canonicalize().unwrap();
        for name in ["own/sub", "other", "shared/plain"] {
            create_dir_all(top.join(name)).unwrap();
        }
        set_permissions(top.join("shared"), Permissions::from_mode(0o777)).unwrap();
        for (link, target) in [
            ("own/link", "../other"),
            ("own/absolute", top.join("other").to_str().unwrap()),
            ("own/loop", "loop"),
            ("own/way", "../shared/evil"),
            ("shared/evil", "../own"),
        ] {
            symlink(target, top.join(link)).unwrap();
        }
        let others = "is a symbolic link in a folder where others than root can write";
        for shell in shells(&common::testing::SHELLS) {
            for (path, expected) in [
                ("own/sub", Ok("own/sub")),
                ("own/./sub//../sub/", Ok("own/sub")),
                ("own/link", Ok("other")),
                ("own/absolute", Ok("other")),
                ("shared/plain", Ok("shared/plain")),
                ("shared/evil/sub", Err(others)),
                ("own/way/sub", Err(others)),
                ("own/loop", Err("too many symbolic links")),
                ("own/missing", Err("missing")),
            ] {
                let script = format!("set -eu\n{ENTER}enter \"$1\"\npwd -P");
                let ran =
                    common::testing::command(shell).args(["-c", &script, "sh"]).arg(top.join(path)).output().unwrap();
                let (out, err) = (String::from_utf8_lossy(&ran.stdout), String::from_utf8_lossy(&ran.stderr));
                match expected {
                    Ok(expected) => {
                        assert_eq!(out.trim_end(), top.join(expected).to_str().unwrap(), "{shell} {path}: {err}")
                    }
                    Err(words) => assert!(!ran.status.success() && err.contains(words), "{shell} {path}: {out}{err}"),
                }
            }
            let new = format!("own/new-{shell}/a b");
            let script = format!("set -eu\n{ENTER}enter \"$1\" 700\npwd -P");
            let ran = common::testing::command(shell).args(["-c", &script, "sh"]).arg(top.join(&new)).output().unwrap();
            assert!(ran.status.success() && top.join(new).is_dir(), "{}", String::from_utf8_lossy(&ran.stderr));
        }
    }

    #[test]
    fn a_retirement_mark_tells_its_kind() {
        let folder = tempfile::tempdir().unwrap();
        let unit = folder.path().join("etcd.service");
        let stubs = "systemctl() { :; }; sync() { :; }";
        for (write_mark, kind, status) in [
            ("retire destroy 'other words'", "destroy", 0),
            ("retire removal 'etcd-ha destroy'", "destroy", 1),
            ("retire restore-ab 'a restore'", "restore-ab", 0),
            ("retire restore-abc 'a restore'", "restore-ab", 1),
            ("echo '# Retired by etcd-ha destroy' >\"$RETIRED\"", "destroy", 0),
            ("echo '# Retired by the restore of cluster ab' >\"$RETIRED\"", "restore-ab", 0),
            ("echo '# Retired by an undo' >\"$RETIRED\"", "destroy", 1),
        ] {
            let script = format!("UNIT_FILE='{}'\n{stubs}\n{RETIRE}{write_mark}\nis_retired_by {kind}", unit.display());
            for shell in shells(&common::testing::SHELLS) {
                let ran = common::testing::run_in(shell, &script, b"", None);
                assert_eq!((ran.status, ran.stderr.as_str()), (status, ""), "{shell}: {write_mark}");
            }
        }
    }

    #[test]
    fn a_file_in_a_closed_folder_is_not_absent() {
        let folder = tempfile::tempdir().unwrap();
        let closed = folder.path().join("closed");
        create_dir_all(&closed).unwrap();
        set_permissions(folder.path(), Permissions::from_mode(0o755)).unwrap();
        set_permissions(&closed, Permissions::from_mode(0o600)).unwrap();
        let run = "if [ $(id -u) = 0 ]; then setpriv --reuid 65534 sh; else sh; fi";
        for (path, status) in [("", 0), ("absent", 0), ("absent/a/b", 0), ("closed/a", 1), ("closed/a/b", 1)] {
            let path = folder.path().join(path).display().to_string();
            let script = format!("{VISIBLE}require_visible {}\n", common::shell::quote(&path));
            let ran = common::testing::sh(run, script.as_bytes(), None);
            assert_eq!((ran.status, ran.stderr.contains("may not enter")), (status, status == 1), "{path}");
        }
    }
}
