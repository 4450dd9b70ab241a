//! Random edits of `clients`, with deploys that are killed after their first request. `ETCD_HA_USERS_SEED` chooses other edits.

use super::{connect_as, new_runtime, write_sections};
use crate::site::Site;
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use std::collections::BTreeSet;
use std::io::{BufRead as _, BufReader};
use std::process::Stdio;

const NAMES: [&str; 3] = ["shop", "billing", "web"];
const PREFIXES: [&str; 4] = ["/a/", "/a/b/", "/c/", "/c"];
const KEYS: [&str; 5] = ["/a/x", "/a/b/x", "/c/x", "/cx", "/z"];
const CHANGING_CALLS: [&str; 8] = [
    "role add",
    "role delete",
    "role grant-permission",
    "role revoke-permission",
    "user add",
    "user delete",
    "user grant-role",
    "user revoke-role",
];

/// Phrases such as `shop reads /a/x`.
type Rights = BTreeSet<String>;

fn password_of(name: &str) -> Option<&'static str> {
    if name == "web" { Some("of-the-lab") } else { None }
}

/// Returns the random keys of a client's entry, and adds what they allow to `rights`.
fn choose_entry(name: &str, random: &mut StdRng, rights: &mut Rights) -> String {
    let mut write = vec![*PREFIXES.choose(random).unwrap()];
    let mut read = [*PREFIXES.choose(random).unwrap()];
    let mut keys = format!("write: {write:?}, read: {read:?}");
    match *["absent", "kubernetes", "all", "client", "client", "client"].choose(random).unwrap() {
        "absent" => return "absent: true".to_owned(),
        "kubernetes" if password_of(name).is_none() => {
            keys = "kind: kubernetes".to_owned();
            write = vec![""];
        }
        "all" => {
            keys = format!("write: {write:?}, all_keys: read");
            read = [""];
        }
        _ => {}
    }
    for key in KEYS {
        if write.iter().any(|prefix| key.starts_with(prefix)) {
            rights.insert(format!("{name} writes {key}"));
        }
        if write.iter().chain(&read).any(|prefix| key.starts_with(prefix)) {
            rights.insert(format!("{name} reads {key}"));
        }
    }
    if let Some(password) = password_of(name) {
        keys += &format!(", gateway: true, password: {{ command: echo {password} }}");
    }
    keys
}

/// Has each client try to read and to write each key.
async fn try_all_rights(site: &Site) -> Rights {
    let mut rights = Rights::new();
    for name in NAMES {
        let Ok(mut client) = connect_as(site, name, password_of(name)).await else { continue };
        for key in KEYS {
            if client.put(key, "1", None).await.is_ok() {
                rights.insert(format!("{name} writes {key}"));
            }
            if client.get(key, None).await.is_ok() {
                rights.insert(format!("{name} reads {key}"));
            }
        }
    }
    rights
}

/// Runs a deploy, and kills it when it reports its first change of a user or a role. Returns whether it came to that.
fn deploy_until_first_request(site: &Site) -> bool {
    let mut deploy =
        site.command("deploy -i lab.yaml -vv").stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let mut output = String::new();
    for line in BufReader::new(deploy.stderr.take().unwrap()).lines().map(Result::unwrap) {
        if CHANGING_CALLS.iter().any(|call| line.contains(call)) {
            deploy.kill().unwrap();
            deploy.wait().unwrap();
            return true;
        }
        output += &format!("{line}\n");
    }
    assert!(deploy.wait().unwrap().success(), "{output}");
    false
}

pub fn no_killed_deploy_takes_a_lasting_right_or_gives_a_foreign_one() {
    let site = Site::up(3).with_release();
    write_sections(&site, 3, "auth: { enabled: true }\n");
    site.run("deploy").exits(0);
    for flags in ["--name shop", "--name billing", "--name web --cn="] {
        site.run(&format!("certs issue {flags}")).exits(0);
    }
    let mut random = StdRng::seed_from_u64(std::env::var("ETCD_HA_USERS_SEED").map_or(1, |seed| seed.parse().unwrap()));
    let runtime = new_runtime();
    let mut old_rights = Rights::new();
    let mut half_done_states = 0;
    for _ in 0..20 {
        let mut new_rights = Rights::new();
        let entries = NAMES
            .map(|name| format!("  {name}: {{ {} }}\n", choose_entry(name, &mut random, &mut new_rights)))
            .concat();
        write_sections(&site, 3, &format!("auth: {{ enabled: true }}\nclients:\n{entries}"));
        while deploy_until_first_request(&site) {
            // This request follows any that the killed run has sent. etcd would reject a client's write that races with one.
            site.run_with("etcdctl -i lab.yaml user list").exits(0);
            let rights = runtime.block_on(try_all_rights(&site));
            assert!(rights.is_superset(&(&old_rights & &new_rights)), "{entries}{rights:?}");
            assert!(rights.is_subset(&(&old_rights | &new_rights)), "{entries}{rights:?}");
            half_done_states += usize::from(rights != old_rights && rights != new_rights);
        }
        assert_eq!(runtime.block_on(try_all_rights(&site)), new_rights, "{entries}");
        old_rights = new_rights;
    }
    eprintln!("{half_done_states} kills left the rights half changed");
    assert!(half_done_states > 0);
}
