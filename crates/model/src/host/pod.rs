//! A member that runs in a static pod of kubeadm.

use super::{HostLayout, UnitState, decode};
use crate::scripts::PodProgramsScript;
use semver::Version;
use std::collections::BTreeMap;

/// The name of the API server among the dependents of a member.
pub const API_SERVER: &str = "kube-apiserver";

/// What a host has of etcd's static pod.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StaticPod {
    /// The kubelet's `staticPodPath`.
    pub folder: String,
    pub manifest: Manifest,
    pub api_server: ApiServer,
    /// The paths of further files that define the pod of etcd or of the API server.
    pub second_manifests: Vec<String>,
    /// kubeadm's file name for each of those paths whose file is the only manifest of its pod.
    pub misnamed: BTreeMap<String, String>,
    pub kubelet_runs: bool,
    /// Whether etcd's process has not loaded its data yet.
    pub is_starting: bool,
    /// Whether the kubelet has started that process after another one had ended.
    pub was_restarted: bool,
    /// The host's folders that the pod mounts.
    pub volumes: Vec<String>,
    /// etcd's flags in kubeadm's manifest, each as `--NAME=VALUE`.
    pub flags: Vec<String>,
    /// The version in the tag of the image.
    pub version: Option<Version>,
    /// The manifest's `runAsUser`, or 0.
    pub user_id: u32,
    /// The manifest's `runAsGroup`, or 0.
    pub group_id: u32,
    /// Whether it is known that neither the image nor the user provides `etcdutl`.
    pub lacks_etcdutl: bool,
}

/// Where kubeadm's manifest for etcd is.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub enum Manifest {
    InPlace,
    /// etcd-ha has moved it out of the kubelet's folder.
    Parked,
    /// It is parked, and the pod runs from a copy with other flags.
    Temporary,
    #[default]
    Missing,
}

/// Where the manifest of the host's API server is.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub enum ApiServer {
    InPlace,
    Parked,
    /// It is back in place, but no run has seen the server ready again.
    Starting,
    #[default]
    Missing,
}

impl StaticPod {
    /// Adds a fact of the observation, whose key had the prefix `pod-`.
    pub(super) fn read_fact(&mut self, key: &str, value: &str) {
        match (key, value) {
            ("folder", _) => self.folder = value.to_owned(),
            ("manifest", "in-place") => self.manifest = Manifest::InPlace,
            ("manifest", "parked") => self.manifest = Manifest::Parked,
            ("manifest", "temporary") => self.manifest = Manifest::Temporary,
            ("api-server", "in-place") => self.api_server = ApiServer::InPlace,
            ("api-server", "parked") => self.api_server = ApiServer::Parked,
            ("api-server", "starting") => self.api_server = ApiServer::Starting,
            ("second-manifest", _) => self.second_manifests.push(value.to_owned()),
            ("misnamed", _) => {
                self.misnamed.extend(value.split_once(' ').map(|(name, path)| (path.to_owned(), name.to_owned())))
            }
            ("starting", _) => self.is_starting = true,
            ("restarted", _) => self.was_restarted = true,
            ("volumes", _) => {
                self.volumes = decode(value).lines().map(|path| path.trim_end_matches('/').to_owned()).collect()
            }
            ("kubelet", _) => self.kubelet_runs = true,
            ("flags", _) => self.flags = decode(value).lines().map(str::to_owned).collect(),
            ("image", _) => self.version = parse_version_of_image(value),
            ("run-as", _) => {
                let lines = decode(value);
                self.user_id = find_innermost_number(&lines, "runAsUser").unwrap_or_default();
                self.group_id = find_innermost_number(&lines, "runAsGroup").unwrap_or_default();
            }
            ("lacks", "etcdutl") => self.lacks_etcdutl = true,
            _ => {}
        }
    }

    /// Whether an image of this version can restore a snapshot with `etcdctl`. Later versions leave that to `etcdutl`.
    #[must_use]
    pub fn can_restore_without_etcdutl(version: &Version) -> bool {
        (version.major, version.minor) < (3, 6)
    }

    /// The user that the pod runs as: `root`, or `UID:GID`. It comes from the manifest, and so is the same while the pod is down.
    #[must_use]
    pub fn user(&self) -> String {
        if self.user_id == 0 {
            return "root".to_owned();
        }
        format!("{}:{}", self.user_id, self.group_id)
    }

    /// The value of one of etcd's flags in the manifest. The last one counts.
    #[must_use]
    pub fn flag(&self, name: &str) -> Option<&str> {
        let prefix = format!("--{name}=");
        self.flags.iter().rev().find_map(|flag| flag.strip_prefix(&prefix))
    }

    /// Whether the pod would start a new cluster of its own if its data were gone.
    #[must_use]
    pub fn would_found_empty_cluster(&self) -> bool {
        let Some(initial_members) = self.flag("initial-cluster") else { return false };
        let lists_only_itself = !initial_members.contains(',');
        lists_only_itself && self.flag("initial-cluster-state") != Some("existing")
    }

    /// Describes the pod like a systemd unit, so that the same decisions apply to both. `pid` is 0 if etcd has no process.
    #[must_use]
    pub fn as_unit(&self, pid: u32) -> UnitState {
        let is_wanted_by_kubelet = matches!(self.manifest, Manifest::InPlace | Manifest::Temporary);
        let (active, sub) = match (pid, self.manifest) {
            (0, _) if is_wanted_by_kubelet => ("activating", "auto-restart"),
            (0, _) => ("inactive", "dead"),
            (_, Manifest::Parked) => ("deactivating", "stop"),
            _ if self.is_starting => ("activating", "start"),
            _ => ("active", "running"),
        };
        let mut unit = UnitState { active: active.into(), sub: sub.into(), main_pid: pid, ..UnitState::not_found() };
        unit.restarts = u32::from(self.was_restarted);
        if self.manifest != Manifest::Missing {
            unit.load = "loaded".into();
            unit.enabled = if is_wanted_by_kubelet { "enabled" } else { "disabled" }.into();
        }
        if matches!(self.api_server, ApiServer::InPlace | ApiServer::Starting) {
            unit.dependents.insert(API_SERVER.to_owned());
        }
        unit
    }

    /// The state in words for the user.
    #[must_use]
    pub fn describe(&self, has_process: bool) -> String {
        match self.manifest {
            Manifest::Missing => format!("there is no {}/etcd.yaml", self.folder),
            Manifest::Parked => "etcd-ha has parked the manifest of its pod".to_owned(),
            _ if has_process => "its pod runs".to_owned(),
            _ if !self.kubelet_runs => "the kubelet does not run".to_owned(),
            _ => "its pod has no process".to_owned(),
        }
    }
}

/// Returns the number after `key` in lines of a manifest. The container's value overrides the pod's, and is indented further.
fn find_innermost_number(lines: &str, key: &str) -> Option<u32> {
    let mut innermost: Option<(usize, u32)> = None;
    for line in lines.lines() {
        let without_comment = line.split('#').next().unwrap_or_default();
        let Some((_, after_key)) = without_comment.split_once(key) else { continue };
        let value = after_key.trim_start_matches(['"', '\'', ':', ' ']);
        let digits: String = value.chars().take_while(char::is_ascii_digit).collect();
        let Ok(number) = digits.parse() else { continue };
        let indentation = line.len() - line.trim_start().len();
        if innermost.is_none_or(|(deepest, _)| indentation > deepest) {
            innermost = Some((indentation, number));
        }
    }
    innermost.map(|(_, number)| number)
}

/// Returns `3.6.5` for `registry.example/etcd:3.6.5-0`. A digest may follow the tag.
fn parse_version_of_image(image: &str) -> Option<Version> {
    let without_digest = image.split('@').next()?;
    let (_name, tag) = without_digest.rsplit_once(':')?;
    let tagged: Version = tag.trim_start_matches('v').parse().ok()?;
    Some(Version::new(tagged.major, tagged.minor, tagged.patch))
}

/// Returns shell code that defines `copy_pod_programs`, `note_cluster_id` and `link_certificate` for a host.
#[must_use]
pub fn build_pod_program_functions(layout: &HostLayout) -> String {
    PodProgramsScript { data: &layout.paths.data, pod_folder: &layout.pod_folder() }.text()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tag_of_an_image_has_its_version() {
        for (image, version) in [
            ("registry.example/etcd:3.6.5-0", Some("3.6.5")),
            ("registry.example:5000/etcd:v3.5.21", Some("3.5.21")),
            ("registry.example/etcd:3.5.21-0@sha256:0123", Some("3.5.21")),
            ("registry.example:5000/etcd", None),
            ("registry.example/etcd:latest", None),
        ] {
            assert_eq!(parse_version_of_image(image).map(|version| version.to_string()).as_deref(), version, "{image}");
        }
    }

    #[test]
    fn the_manifest_names_the_user() {
        for (lines, user) in [
            ("", "root"),
            ("    runAsUser: 0\n    runAsGroup: 5\n", "root"),
            ("    runAsUser: 1234\n", "1234:0"),
            ("    runAsGroup: 99\n    runAsUser: 1234 # etcd\r\n", "1234:99"),
            ("      runAsUser: 7\n    runAsUser: 1234\n", "7:0"),
            ("    runAsUser: 1234\n      runAsUser: 0\n", "root"),
            ("  securityContext: { runAsUser: 1234, \"runAsGroup\": 99 }\n", "1234:99"),
            ("    # runAsUser: 1234\n", "root"),
        ] {
            let mut pod = StaticPod::default();
            pod.read_fact("run-as", &data_encoding::BASE64.encode(lines.as_bytes()));
            assert_eq!(pod.user(), user, "{lines}");
        }
    }

    #[test]
    fn only_a_new_member_that_lists_no_other_founds_a_cluster() {
        for (flags, founds) in [
            ("--initial-cluster=a=https://a:2380", true),
            ("--initial-cluster=a=https://a:2380 --initial-cluster-state=new", true),
            ("--initial-cluster=a=https://a:2380 --initial-cluster-state=existing", false),
            ("--initial-cluster=a=https://a:2380,b=https://b:2380", false),
        ] {
            let pod = StaticPod { flags: flags.split(' ').map(str::to_owned).collect(), ..StaticPod::default() };
            assert_eq!(pod.would_found_empty_cluster(), founds, "{flags}");
        }
    }
}
