//! What the steps of a restore or an undo need on a host while its member is down. `check_restore` proves it before the stop.
//!
//! The probe runs the tests in their order, and its exit status says which one has failed.

use super::restoring::is_takeover;
use crate::tasks::install::prepare_host::PrepareHost;
use crate::tasks::scripts::RestorePrerequisitesScript;
use crate::tasks::{Decision, HostTask as _};
use common::shell::quote;
use diagnosis::fitness::{Objection, Subject};
use model::cluster::HostNode;
use model::cluster::restore::Action;
use model::host::{BINARIES, Stage, StaticPod, USER, install_hint};

/// The exit status for the first test. The others follow, and stay below those of a shell that was killed.
const FIRST_STATUS: i64 = 10;

/// The programs that the scripts call from the stop on, and that the tests need.
const PROGRAMS: &str = "cat chmod chown cp date find grep head id ln mkdir mv readlink rm rmdir sed sha256sum sleep sort stat \
                        sync systemctl tail timeout touch tr";

/// A call of `prerequisites.sh`, and what its failure means.
struct Prerequisite {
    test: String,
    objection: Objection,
}

#[derive(Default)]
struct Prerequisites(Vec<Prerequisite>);

impl Prerequisites {
    fn add(&mut self, call: &[&str], problem: String, hint: impl Into<String>) {
        let words: Vec<String> = call.iter().map(|word| quote(word)).collect();
        let objection = Objection::failed(Subject::Writing, problem).hint(hint.into());
        self.0.push(Prerequisite { test: words.join(" "), objection });
    }

    fn add_programs(&mut self, node: &HostNode<'_>) {
        for program in PROGRAMS.split(' ') {
            let problem = format!("the command `{program}` is missing, and is needed once etcd has stopped");
            let hint = install_hint(node.facts.programs.installer.as_deref(), [program]);
            self.add(&["command", "-v", program], problem, hint);
        }
    }

    /// `test` is a function that fails if root cannot change `path`.
    fn add_changeable(&mut self, test: &str, path: &str, what_fails: &str) {
        let problem = format!("`{path}` {what_fails}: it is immutable or append-only, or its file system refuses");
        self.add(&[test, path], problem, format!("`lsattr -d {path}` shows the flags, and `chattr -ia` clears them"));
    }

    /// A folder in which root or the data's user writes.
    fn add_folder(&mut self, folder: &str) {
        let problem = format!("`{folder}` cannot be changed: its file system is read-only");
        self.add(&["is_mounted_writable", folder], problem, "mount it for writing; `dmesg` shows errors of the disk");
        self.add_changeable("is_changeable_folder", folder, "cannot be changed");
    }

    fn add_free_space(&mut self, folder: &str) {
        let problem = format!("no file can be written in `{folder}`: its file system is full");
        self.add(&["has_free_space", folder], problem, "free some space and inodes there");
    }

    fn add_folder_of_root(&mut self, folder: &str) {
        self.add_folder(folder);
        self.add_free_space(folder);
        let hint = "check its files, then run `chown root` and `chmod go-w` on that folder";
        self.add(&["is_only_ours", folder], format!("another user than root can change `{folder}`"), hint);
    }

    /// A folder that the swap renames.
    fn add_movable(&mut self, path: &str) {
        let problem = format!("`{path}` cannot be exchanged: it is a symbolic link");
        let hint = "put the folder itself there, or let `paths.data` or `paths.wal` name the folder above the real one";
        self.add(&["test", "!", "-L", path], problem, hint);
        let problem = format!("`{path}` cannot be moved: a file system is mounted there or below it");
        // A mount below the folder would move with the old data, and cover the restored data at the next boot.
        let hint = "`findmnt` lists the mounts. Stop that member, copy the files from the mount into a plain folder at the same \
                    path, and take the mount out of `/etc/fstab`";
        self.add(&["has_no_mount", path], problem, hint);
        self.add_changeable("is_changeable_entry", path, "cannot be moved");
    }

    /// The rights of the user who renames `path`.
    fn add_movable_by(&mut self, user: &str, path: &str) {
        let problem = format!("`{path}` cannot be moved: its owner or mode keeps etcd's user `{user}` out");
        self.add(&["is_movable_by", user, path], problem, format!("give it to that user: {}", give_back(user, path)));
    }

    fn add_writable_by(&mut self, user: &str, folder: &str) {
        let problem = format!("etcd's user `{user}` may not change `{folder}`");
        let hint = format!("let that user pass the folders above, and run {}", give_back(user, folder));
        self.add(&["is_writable_by", user, folder], problem, hint);
    }

    /// The chown of a takeover, after which our user moves the data.
    fn add_takeover(&mut self, folder: &str, entries: &[&str]) {
        let problem = format!("`{folder}` cannot be given to the user `{USER}`: the path has a symbolic link");
        self.add(&["is_real_path", folder], problem, "write the path that it leads to into the inventory");
        for entry in entries {
            let problem = format!(
                "`{entry}` cannot be given to the user `{USER}`: a file in it is immutable or append-only, or its file system refuses"
            );
            let hint = format!("`lsattr -R {entry}` shows the flags, and `chattr -R -ia` clears them");
            self.add(&["is_changeable_tree", entry], problem, hint);
        }
    }

    /// The swap in one data folder. `name` is that of etcd's data in there.
    fn add_data_folder(&mut self, node: &HostNode<'_>, swap: &Swap, folder: &str, name: &str) {
        let problem = format!("`{folder}` is behind a symbolic link that another user than root can change");
        self.add(&["can_enter", folder], problem, "write the path that it leads to into the inventory");
        self.add_folder(folder);
        let present = format!("{folder}/{name}");
        self.add_movable(&present);

        let aside = format!("{folder}/{}", swap.folder);
        let incoming = format!("{aside}/{}", if swap.is_undo { "old" } else { "new" });
        if swap.is_staged {
            self.add_movable(&aside);
            self.add_changeable("is_changeable_entry", &incoming, "cannot be moved");
        }
        // After the stop, the swap may have moved it already.
        if swap.is_staged && node.restore_stage() == Some(Stage::Staged) {
            let hint = format!("delete `{aside}`, and restore the backup again");
            self.add(&["test", "-d", &incoming], format!("the restored data in `{incoming}` is gone"), hint);
        }

        let user = node.facts.data_user(node.host);
        if is_takeover(node) && user != USER {
            self.add_takeover(folder, &[&present, &aside]);
        } else if swap.has_final_owners {
            self.add_writable_by(&user, folder);
            self.add_movable_by(&user, &present);
            if swap.is_staged {
                self.add_writable_by(&user, &aside);
                self.add_movable_by(&user, &incoming);
            }
        }
    }

    /// The switch to the user who moves the data.
    fn add_user(&mut self, node: &HostNode<'_>) {
        let user = if is_takeover(node) { USER.to_owned() } else { node.facts.data_user(node.host) };
        let problem = format!("no command can be run as etcd's user `{user}`");
        let hint = "check that the user exists, and that `setpriv` of util-linux is installed";
        self.add(&["as_user", &user, "sh", "-c", ":"], problem, hint);
    }

    /// The files that keep the member stopped, and that start it again.
    fn add_unit(&mut self, node: &HostNode<'_>) {
        let (unit_file, paths) = (node.layout().unit_file(), &node.host.paths);
        let units = parent_of(&unit_file);
        self.add_folder(units);
        self.add_free_space(units);
        let enabled_units = format!("{units}/multi-user.target.wants");
        for folder in [format!("{unit_file}.d"), enabled_units, format!("{}/generations", paths.config)] {
            self.add_changeable("is_changeable_folder", &folder, "cannot be changed");
        }
        let problem = format!("`{unit_file}` cannot be replaced: it is immutable, append-only or a mount point");
        let hint = format!("run `chattr -ia {unit_file}`, or unmount it");
        self.add(&["can_install_unit", &unit_file, &paths.config], problem, hint);
        if is_takeover(node) {
            self.add_changeable("is_changeable_tree", &format!("{unit_file}.d"), "has a file that cannot be deleted");
        }
        for program in BINARIES {
            let link = format!("{}/{program}", paths.bin);
            let target = format!("{}/active/bin/{program}", paths.config);
            let problem = format!("`{link}` cannot be replaced by a link to the member's program");
            let hint = "make that file and its folder writable, or choose another `paths.bin`";
            self.add(&["can_link", &link, &target], problem, hint);
        }
    }

    /// The parking and the return of the manifests.
    fn add_pod(&mut self, node: &HostNode<'_>, pod: &StaticPod) {
        let parent = parent_of(&pod.folder);
        for folder in [pod.folder.as_str(), parent, &format!("{parent}/etcd-ha-parked")] {
            self.add_folder(folder);
        }
        self.add_free_space(&pod.folder);
        for name in ["etcd.yaml", "kube-apiserver.yaml"] {
            let manifest = format!("{}/{name}", pod.folder);
            self.add_changeable("is_changeable_entry", &manifest, "cannot be moved");
            self.add(
                &["has_no_mount", &manifest],
                format!("`{manifest}` cannot be moved: it is a mount point"),
                "unmount it",
            );
            let problem = format!("`{manifest}` cannot be moved: it is a relative link");
            self.add(&["survives_parking", &manifest], problem, "put the file itself there");
        }
        self.add_folder_of_root(&node.layout().pod_folder());
    }
}

/// Returns the command that gives a folder to a user, as part of a hint.
fn give_back(user: &str, folder: &str) -> String {
    format!("`chown -R {user} {folder}; chmod u+rwx {folder}`")
}

fn parent_of(path: &str) -> &str {
    path.rsplit_once('/').map_or("/", |(parent, _)| parent)
}

/// The exchange of data that a host has ahead of it.
struct Swap {
    /// The name of the restore's folder in each data folder.
    folder: String,
    is_undo: bool,
    /// Whether the data that comes in is on the host.
    is_staged: bool,
    /// Whether no task is still going to create etcd's user or to correct owners. The playbook checks again after that.
    has_final_owners: bool,
}

impl Swap {
    /// `None` if the data is swapped already, or an undo would stop no cluster that serves: nothing may hold that undo up.
    fn ahead_of(node: &HostNode<'_>) -> Option<Self> {
        let restore = node.cluster.pass.restore?;
        let is_ahead = match restore.action {
            Action::Restore => node.restore_stage() < Some(Stage::Swapped),
            Action::Undo => {
                node.restore_stage() >= Some(Stage::Verified) && !node.cluster.restore_reached(Stage::Undoing)
            }
            Action::Cancel => false,
        };
        if !is_ahead {
            return None;
        }
        let is_undo = restore.action == Action::Undo;
        let is_prepared = is_undo
            || node.host.supervisor().gets_files_from_kubeadm()
            || matches!(PrepareHost {}.check(node), Ok(Decision::Nothing));
        Some(Self {
            folder: restore.record.folder(),
            is_undo,
            is_staged: node.has_restored_data(),
            has_final_owners: is_prepared,
        })
    }
}

fn list_prerequisites(node: &HostNode<'_>, swap: &Swap) -> Vec<Prerequisite> {
    let paths = &node.host.paths;
    let mut list = Prerequisites::default();
    list.add_programs(node);
    if swap.has_final_owners {
        list.add_user(node);
    }
    list.add_data_folder(node, swap, &paths.data, "member");
    if let Some(wal) = &paths.wal {
        list.add_data_folder(node, swap, wal, "wal");
    }

    if swap.has_final_owners {
        list.add_folder_of_root(&paths.config);
    }
    list.add_changeable(
        "is_changeable_tree",
        &format!("{}/restore", paths.config),
        "has a file that cannot be replaced",
    );
    match node.facts.pod_of_kubelet() {
        Some(pod) => list.add_pod(node, pod),
        None => list.add_unit(node),
    }
    list.0
}

/// Returns the script that tests the prerequisites. `None` if the host has no swap ahead of it.
pub(super) fn build_probe(node: &HostNode<'_>) -> Option<String> {
    let swap = Swap::ahead_of(node)?;
    Some(RestorePrerequisitesScript {}.text() + &build_calls(&list_prerequisites(node, &swap)))
}

fn build_calls(prerequisites: &[Prerequisite]) -> String {
    let mut calls = String::new();
    for (status, prerequisite) in (FIRST_STATUS..).zip(prerequisites) {
        calls += &format!("{} || exit {status}\n", prerequisite.test);
    }
    calls
}

/// Returns what the exit status of those calls says.
fn read_status(prerequisites: &[Prerequisite], status: i64) -> Option<Objection> {
    let position = usize::try_from(status - FIRST_STATUS).ok()?;
    if let Some(failed) = prerequisites.get(position) {
        return Some(failed.objection.clone());
    }
    let problem = format!("the test of whether its data can be moved ended with the status {status}");
    Some(Objection::failed(Subject::Writing, problem).hint("run the command again".to_owned()))
}

/// Objects to a pod whose image chooses the user. The restored data would belong to the manifest's user, and be closed to the pod.
fn object_to_user_of_image(node: &HostNode<'_>) -> Option<Objection> {
    let pod = node.facts.pod_of_kubelet()?;
    let (process_user, _) = node.facts.service.started.as_ref()?.owner;
    if process_user == 0 || process_user == pod.user_id {
        return None;
    }
    let problem = format!("its pod runs as the user {process_user}, which `{}/etcd.yaml` does not name", pod.folder);
    let hint = format!("add `runAsUser: {process_user}` to the `securityContext` in that file");
    Some(Objection::failed(Subject::Manifests, problem).hint(hint))
}

/// Returns why a step after the stop would fail, by the result of [`build_probe`].
pub(super) fn find_objection(node: &HostNode<'_>) -> Option<Objection> {
    let swap = Swap::ahead_of(node)?;
    if let Some(objection) = object_to_user_of_image(node) {
        return Some(objection);
    }
    read_status(&list_prerequisites(node, &swap), node.probe?)
}

#[cfg(test)]
mod tests;
