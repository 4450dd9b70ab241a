//! What keeps etcd-ha from stopping or starting a static pod of kubeadm, and the dangers in its manifests.

use super::{Objection, Subject};
use crate::cause::Cause;
use common::shell::quote;
use model::host::{HostFacts, HostLayout, Manifest, StaticPod};
use model::inventory::Host;
use semver::Version;

/// The flags that a temporary manifest replaces.
const REWRITTEN_FLAGS: [&str; 4] =
    ["--listen-client-urls", "--initial-cluster", "--initial-cluster-state", "--initial-cluster-token"];

/// How the protection from an empty cluster outlasts an upgrade.
pub(crate) const KEEP_PROTECTION: &str = "`kubeadm upgrade` writes the manifest anew, so also add `initial-cluster-state` with the value \
                                          `existing` to `etcd.local.extraArgs` in the ConfigMap `kubeadm-config`";

/// Returns the shell command that moves a second manifest out of the kubelet's folder. A pod's only manifest gets kubeadm's file name
/// instead.
pub(crate) fn build_command_to_move_away(pod: &StaticPod, manifest: &str) -> String {
    let target = pod.misnamed.get(manifest).map_or("..", String::as_str);
    format!("mv -n {} {}", quote(manifest), quote(&format!("{}/{target}", pod.folder)))
}

/// Returns the shell command after which the pod refuses to start without data. The kubelet ignores a file with a dot in front.
pub(crate) fn build_command_to_forbid_new_cluster(pod: &StaticPod) -> String {
    let delete_old_flag = "/--initial-cluster-state=/d";
    // The new line begins as a copy of the line with `--data-dir`, so that it has the right indentation.
    let add_new_flag = "/^ *- .*--data-dir=/{p;s/- .*/- --initial-cluster-state=existing/}";
    let edit = format!("sed '{delete_old_flag}; {add_new_flag}' etcd.yaml >.etcd.yaml");
    format!("cd {} && umask 077 && {edit} && mv .etcd.yaml etcd.yaml", quote(&pod.folder))
}

fn object_to_second_manifests(pod: &StaticPod) -> Vec<Objection> {
    let mut objections = Vec::new();
    for manifest in &pod.second_manifests {
        let message = format!("{}: the kubelet also runs `{manifest}`", Cause::SecondManifest);
        let hint = format!("run `{}` on that host", build_command_to_move_away(pod, manifest));
        objections.push(Objection::failed(Subject::Manifests, message).hint(hint));
    }
    objections
}

/// Returns the reasons why the member's pod would not stay stopped. There are none for a unit.
#[must_use]
pub fn object_to_stop_of_pod(facts: &HostFacts) -> Vec<Objection> {
    facts.pod_of_kubelet().map(object_to_second_manifests).unwrap_or_default()
}

/// Returns the reasons why the member's pod could not be stopped and started again. There are none for a unit.
#[must_use]
pub fn object_to_start_of_pod(host: &Host, facts: &HostFacts) -> Vec<Objection> {
    let Some(pod) = facts.pod_of_kubelet() else { return Vec::new() };
    let mut objections = object_to_second_manifests(pod);
    objections.extend(find_obstacle_to_start(host, facts, pod));
    objections
}

fn find_obstacle_to_start(host: &Host, facts: &HostFacts, pod: &StaticPod) -> Option<Objection> {
    let object =
        |message: String, hint: &str| Some(Objection::failed(Subject::Manifests, message).hint(hint.to_owned()));
    let manifest = format!("{}/etcd.yaml", pod.folder);
    if pod.manifest == Manifest::Missing {
        let hint = "move the manifest back. A host that was reset needs `kubeadm join --control-plane`; `restore` and `recover` \
                    leave it out with `--without`";
        return object(format!("there is no `{manifest}`"), hint);
    }
    if !pod.kubelet_runs {
        return object("the kubelet does not run".to_owned(), "run `systemctl start kubelet` on that host");
    }
    if let Some(address) = model::cluster::bootstrap::find_lost_address(host, facts) {
        return object(
            format!("`{manifest}` is for {address}, which the host no longer has"),
            "give the host that address back",
        );
    }
    if !pod.volumes.iter().any(|volume| std::path::Path::new(&host.paths.data).starts_with(volume)) {
        let message = format!("`{manifest}` does not mount `{}`", host.paths.data);
        return object(
            message,
            "set the host's `paths.data` in the inventory to the folder that the pod mounts for its data",
        );
    }
    let has_value_on_own_line = |flag: &String| REWRITTEN_FLAGS.contains(&flag.as_str());
    if pod.flag("data-dir").is_none() || pod.flags.iter().any(has_value_on_own_line) {
        let message = format!("`{manifest}` does not list etcd's flags as kubeadm does");
        return object(message, "write each flag on a line of its own, as `- --NAME=VALUE`");
    }
    if pod.flags.iter().any(|flag| flag == "--force-new-cluster" || flag == "--force-new-cluster=true") {
        return object(
            format!("`{manifest}` has `--force-new-cluster`, so the member would drop the others"),
            "delete that line",
        );
    }
    for (name, path) in host.tls.files.iter().flat_map(|files| files.by_name()) {
        if !facts.tls.sources.contains_key(name) {
            return object(
                format!("`{path}` is missing"),
                "put it back, or issue it again with `kubeadm init phase certs`",
            );
        }
    }
    None
}

/// Returns the version of the release from which a restore takes `etcdutl`, if no program of the member's pod can restore.
#[must_use]
pub fn find_release_needed_to_restore(facts: &HostFacts) -> Option<&Version> {
    let pod = facts.pod_of_kubelet()?;
    let version = facts.version_of_pod()?;
    (pod.lacks_etcdutl && !StaticPod::can_restore_without_etcdutl(version)).then_some(version)
}

/// Warns if a restore would depend on a release that the host does not have yet.
#[must_use]
pub fn warn_of_missing_etcdutl(host: &Host, facts: &HostFacts) -> Option<Objection> {
    let version = find_release_needed_to_restore(facts)?;
    if facts.releases.get(&version.to_string()).is_some_and(|release| release.whole) {
        return None;
    }
    let message = format!("its pod's image has no `etcdutl`, so `restore` and `recover` need the release {version}");
    let hint = format!(
        "make sure that this machine can get that release in an outage, see `release` in the inventory; or put `etcdutl` {version} \
         into {}/bin on that host",
        HostLayout::of(host).pod_folder()
    );
    Some(Objection::warning(Subject::Version, message).hint(hint))
}

/// Returns what `check` reports about the manifests of a pod, whether or not etcd-ha may change it.
pub(super) fn list_warnings_about_pod(host: &Host, facts: &HostFacts) -> Vec<Objection> {
    let Some(pod) = &facts.service.pod else { return Vec::new() };
    let mut warnings = object_to_second_manifests(pod);
    if !host.supervisor().uses_systemd() {
        warnings.extend(find_obstacle_to_start(host, facts, pod));
    }
    warnings.extend(warn_of_missing_etcdutl(host, facts));
    if pod.would_found_empty_cluster() {
        let hint =
            format!("run `{}` on one host at a time. {KEEP_PROTECTION}", build_command_to_forbid_new_cluster(pod));
        warnings.push(Objection::warning(Subject::FirstStart, Cause::WouldFoundEmptyCluster.to_string()).hint(hint));
    }
    for warning in &mut warnings {
        warning.weight = super::Weight::Warning;
    }
    warnings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_image_that_cannot_restore_needs_the_release() {
        let scene = model::cluster::scene::Scene::deployed();
        let host = &scene.inventory.hosts[0];
        for (version, lacks_etcdutl, has_release, warns) in [
            ("3.6.4", true, false, true),
            ("3.7.1", true, false, true),
            ("3.6.4", true, true, false),
            ("3.6.4", false, false, false),
            ("3.5.21", true, false, false),
        ] {
            let mut facts = HostFacts::of(b"");
            facts.service.supervisor = model::host::Supervisor::Kubelet;
            let pod = StaticPod { version: version.parse().ok(), lacks_etcdutl, ..StaticPod::default() };
            facts.service.pod = Some(Box::new(pod));
            if has_release {
                let release = model::host::Release { archive_sha256: String::new(), whole: true };
                facts.releases.insert(version.to_owned(), release);
            }
            let warning = warn_of_missing_etcdutl(host, &facts);
            assert_eq!(warning.is_some(), warns, "{version}, {lacks_etcdutl}, {has_release}");
        }
    }

    #[test]
    fn the_printed_command_adds_the_flag_once() {
        for data_line in ["    - --data-dir=/var/lib/etcd\n", "    - \"--data-dir=/var/lib/etcd\"\n"] {
            let pod = StaticPod { folder: ".".to_owned(), ..StaticPod::default() };
            let remedy = build_command_to_forbid_new_cluster(&pod);
            let manifest = quote(&format!("{data_line}    - --initial-cluster-state=new\n"));
            let script = format!(
                "folder=$(mktemp -d); cd $folder; printf %s {manifest} >etcd.yaml; {remedy}; {remedy}; cat etcd.yaml; rm -r $folder"
            );
            let output = std::process::Command::new("sh").args(["-ec", &script]).output().unwrap().stdout;
            assert_eq!(
                String::from_utf8(output).unwrap(),
                format!("{data_line}    - --initial-cluster-state=existing\n")
            );
        }
    }
}
