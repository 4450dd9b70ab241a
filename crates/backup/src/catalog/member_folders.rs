//! The folders in which the members have backups. The inventory only says where the next ones go: its `backup.member_folder` may be
//! new or not deployed yet, and its schedule may be gone. So each host keeps a list of its folders.

use super::Catalog;
use crate::scripts::{MemberFoldersScript, NoteFoldersScript};
use common::boxed;
use common::error::line;
use common::script::ScriptSection;
use common::shell::quote;
use futures::future::join_all;
use hosts::host::Script;
use model::host::HostLayout;
use model::inventory::{Host, Inventory, Place};

/// Each folder costs a round trip, so a host cannot name any number of them.
const MAX_FOLDERS: usize = 32;

/// Returns a shell script for `host`: functions that find its folders with backups, and `main_code`, which calls them.
fn assemble_script(cluster: &str, host: &Host, main_code: ScriptSection<MemberFoldersScript<'static>>) -> String {
    let layout = HostLayout::of(host);
    // The functions learn of folders from three sources: the scheduled backup job, the deployed settings, and a list.
    let backup_job_folder = layout.backup_folder();
    let deployed_settings_file = layout.spec_record();
    // Like the backups, the list must outlast the member, so it is not in the member's config folder.
    let folder_list_file = format!("/etc/etcd-ha.d/{}.backup-folders", layout.unit);
    let shell_functions = MemberFoldersScript {
        cluster: &cluster,
        job: &backup_job_folder,
        spec_file: &deployed_settings_file,
        folder_list: &folder_list_file,
    };
    shell_functions.followed_by(main_code)
}

/// The script that notes the host's folders. It has to run before the backup job is replaced or removed.
#[must_use]
pub fn note_script(cluster: &str, host: &Host) -> String {
    assemble_script(cluster, host, NoteFoldersScript.section())
}

fn search_script(inventory: &Inventory, host: &Host) -> String {
    // Earlier releases kept no list, so the default folder is always tried.
    let default = quote(&format!("/var/backups/{}", host.service));
    let written = quote(&inventory.backup.member_folder);
    assemble_script(
        &inventory.cluster,
        host,
        ScriptSection::from_code(format!("{{ known_folders; echo {default}; echo {written}; }} | with_backups\n")),
    )
}

/// What a search does about a host that cannot be asked for its folders.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unreachable {
    /// The inventory's folder on that host becomes one of the places, so that the listing has the failure.
    Report,
    /// For a search that reports the host anyway, or claims nothing about what it did not find.
    Skip,
}

impl Catalog<'_> {
    /// Returns `places`, and all other folders in which the hosts have backups of the cluster. The hosts are asked, since the
    /// inventory only says where the next backups go. `unreachable` says whether a host that does not answer is skipped.
    #[boxed(?Send)]
    pub async fn add_member_folders(&self, places: Vec<Place>, unreachable: Unreachable) -> Vec<Place> {
        let hosts = &self.inventory.hosts;
        let answers = join_all(hosts.iter().map(|host| self.ask_for_folders(host))).await;
        let mut all_places = places;
        for (host, answer) in hosts.iter().zip(answers) {
            let folders = match (answer, unreachable) {
                (Some(folders), _) => folders,
                (None, Unreachable::Skip) => continue,
                (None, Unreachable::Report) => {
                    // The caller will try to list this folder, and report the host when that fails.
                    let configured_folder = Place::on_member(&host.name, &self.inventory.backup.member_folder);
                    configured_folder.into_iter().collect()
                }
            };
            for folder in folders {
                if !all_places.contains(&folder) {
                    all_places.push(folder);
                }
            }
        }
        all_places
    }

    /// The places where backups are looked for, with the further folders of the hosts that answer.
    pub(crate) async fn discover_places(&self) -> Vec<Place> {
        self.add_member_folders(self.places.searched(), Unreachable::Skip).await
    }

    /// Asks a host in which folders it has backups. `None` if the host cannot be reached or, with a warning, if the search fails.
    pub(super) async fn ask_for_folders(&self, host: &Host) -> Option<Vec<Place>> {
        let connection = self.facts_cache.at(host).connection().await.ok()?;
        let script = search_script(self.inventory, host);
        match connection.run(Script::read_only("find folders with backups", &script)).await {
            Ok(answer) => {
                let answer = String::from_utf8_lossy(&answer);
                let valid_folders = answer.lines().filter_map(|folder| Place::on_member(&host.name, folder));
                // Listing a folder costs a round trip, so their number is limited.
                Some(valid_folders.take(MAX_FOLDERS).collect())
            }
            Err(error) => {
                self.workspace.notifier.warn(format!("{}; the host may have backups in earlier folders", line(&error)));
                None
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::cluster::testing::inventory;
    use std::fs;
    use std::process::Command;

    #[test]
    fn a_folder_is_found_after_its_job_and_its_spec_are_gone() {
        let root = tempfile::tempdir().unwrap();
        let root = root.path().to_str().unwrap();
        let write = |folder: &str, file: &str, text: &str| {
            fs::create_dir_all(format!("{root}/{folder}")).unwrap();
            fs::write(format!("{root}/{folder}/{file}"), text).unwrap();
        };
        let run = |script: String| {
            let script = script.replace("/etc/", &format!("{root}/etc/")).replace("/var/backups", root);
            let output = Command::new("sh").args(["-euc", &script]).output().unwrap();
            assert!(output.status.success(), "{output:?}");
            String::from_utf8(output.stdout).unwrap().replace(root, "")
        };
        let inventory = inventory("cluster: prod\nhosts: [{ name: a, address: 10.19.0.55 }]");
        let host = &inventory.hosts[0];
        run(note_script("prod", host));
        assert_eq!(fs::read_dir(root).unwrap().count(), 0, "a host without backups gets no list");

        write("of-job", "prod-1.db", "");
        write("of-spec", "prod-2.db.age", "");
        write("etcd", "prod-3.db", "");
        write("of-other", "test-1.db", "");
        write("etc/etcd/backup-job", "run.sh", &format!("FOLDER={}\n", quote(&format!("{root}/of-job"))));
        let specs = ["of-spec", "of-other"].map(|name| format!(r#"{{"a":1,"member_folder":"{root}/{name}","z":1}}"#));
        write("etc/etcd-ha.d", "etcd.service.spec", &format!("[{}]\n", specs.join(",")));
        let expected = "/etcd\n/of-job\n/of-spec\n";
        assert_eq!(run(search_script(&inventory, host)), expected);

        run(note_script("prod", host));
        fs::remove_dir_all(format!("{root}/etc/etcd")).unwrap();
        fs::remove_file(format!("{root}/etc/etcd-ha.d/etcd.service.spec")).unwrap();
        assert_eq!(run(search_script(&inventory, host)), expected);
    }
}
