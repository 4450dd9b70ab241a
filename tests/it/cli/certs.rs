//! `etcd-ha certs` and `etcd-ha connect shell`.

use super::{Desk, Said, json, said};
use common::testing::installed;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

const NO_PKI: &str = "error: there are no usable certificates in `prod.pki`\n\n\
     hint: `etcd-ha deploy` makes them; on another controller, copy the CA from the one that deployed; \
                 `etcd-ha adopt` reads a cluster that was set up otherwise\n";

fn mode(path: &Path) -> u32 {
    std::fs::metadata(path).unwrap().permissions().mode() & 0o7777
}

/// Runs a script in the working folder and returns its output. Panics if it fails.
fn sh(desk: &Desk, shell: &str, script: &str) -> String {
    let output = Command::new(shell).args(["-c", script]).current_dir(desk.path("")).output().unwrap();
    assert!(output.status.success(), "{shell} {script}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

/// Issues the certificates of a cluster and of `app1`.
fn issued() -> Desk {
    let desk = Desk::with_inventory();
    desk.make_certificates();
    let ended = desk.run("certs issue -i prod.yaml --name app1 --lifetime 90d");
    let unrecorded = "warning: no host has recorded the certificate, so only this copy of the PKI folder can revoke it until its next deploy\n";
    let (before, end) = ended.stderr.strip_prefix(unrecorded).unwrap().split_once("valid until ").unwrap();
    assert_eq!(
        (ended.status, ended.stdout.as_str(), before),
        (0, "", "issued a client certificate with the common name `app1`, ")
    );
    assert_eq!(
        end.split_once('\n').unwrap().1,
        "  certificate  prod.pki/clients/app1.pem
  key          prod.pki/clients/app1-key.pem
  CA           prod.pki/ca.pem
  endpoints    https://192.0.2.1:2379,https://192.0.2.2:2379,https://192.0.2.3:2379
  test it      `etcd-ha etcdctl -i prod.yaml --client app1 endpoint health`
the PKI folder prod.pki has changed: back it up
"
    );
    desk
}

#[test]
fn openssl_accepts_client_certificates() {
    if !installed("openssl") {
        return;
    }
    let desk = issued();
    assert_eq!(mode(&desk.path("prod.pki/clients")), 0o700);
    assert_eq!(mode(&desk.path("prod.pki/clients/app1-key.pem")), 0o600);
    let file = "prod.pki/clients/app1.pem";
    sh(&desk, "sh", &format!("openssl verify -x509_strict -purpose sslclient -CAfile prod.pki/ca.pem {file}"));
    let text = sh(&desk, "sh", &format!("openssl x509 -in {file} -noout -text -nameopt RFC2253"));
    assert!(text.contains("Subject: CN=app1\n"), "{text}");
    assert!(text.contains("TLS Web Client Authentication") && !text.contains("TLS Web Server"), "{text}");
    assert!(!text.contains("Subject Alternative Name"), "{text}");
    let day = 86_400;
    sh(&desk, "sh", &format!("openssl x509 -in {file} -noout -checkend {}", 90 * day - 600));
    sh(&desk, "sh", &format!("! openssl x509 -in {file} -noout -checkend {}", 90 * day + 600));

    let shown = desk.run("certs show -i prod.yaml");
    assert_eq!(shown.status, 0);
    let last = shown.stdout.lines().last().unwrap().split_whitespace().collect::<Vec<_>>();
    assert_eq!(last[..3], ["clients/app1.pem", "CN=app1", "-"]);
    let lines = json(&desk.run("-o json certs show -i prod.yaml").stdout);
    let line = lines.last().unwrap();
    assert_eq!((&line["kind"], &line["client"]), (&"client".into(), &"app1".into()));
    assert_eq!((&lines[3]["kind"], &lines[3]["member"]), (&"server".into(), &"node01".into()));
}

#[test]
fn a_client_certificate_is_replaced_only_with_force() {
    let desk = issued();
    let file = "prod.pki/clients/app1.pem";
    let before = desk.read(file);
    let exists = "error: there is a client certificate `app1` already: `prod.pki/clients/app1.pem`\n\n\
                  hint: `--force` replaces it and its key; members accept the old certificate until it expires\n";
    assert_eq!(desk.run("certs issue -i prod.yaml --name app1"), said(2, "", exists));
    assert_eq!(desk.read(file), before);

    // The common name is kept, and the key is new.
    desk.run("certs issue -i prod.yaml --name app2 --cn writer");
    let key = desk.read("prod.pki/clients/app2-key.pem");
    let ended = desk.run("-o json certs issue -i prod.yaml --name app2 --force --lifetime 100000d");
    assert_eq!(ended.status, 0);
    let words: Vec<&str> = ended.stderr.lines().map(|line| line.split(", on ").next().unwrap()).collect();
    assert_eq!(words[0], "warning: the certificate ends with its CA");
    assert!(words[1].starts_with("warning: the replaced certificate is accepted until "), "{words:?}");
    let line = &json(&ended.stdout)[0];
    assert_eq!((&line["v"], &line["name"], &line["common_name"]), (&1.into(), &"app2".into(), &"writer".into()));
    assert_eq!(line["certificate"], "prod.pki/clients/app2.pem");
    assert!(key != desk.read("prod.pki/clients/app2-key.pem"));

    // A certificate without a common name still has a subject. Its replacement has none either.
    for flags in ["--cn=", "--force"] {
        desk.run(&format!("certs issue -i prod.yaml --name gateway {flags}"));
        let lines = json(&desk.run("-o json certs show -i prod.yaml").stdout);
        let line = lines.iter().find(|line| line["client"] == "gateway").unwrap();
        assert_eq!(line["subject"], "OU=gateway", "{flags}");
    }
}

#[test]
fn rejected_requests_for_certificates() {
    let desk = Desk::with_inventory();
    assert_eq!(desk.run("certs issue -i prod.yaml --name app1"), said(1, "", NO_PKI));
    assert_eq!(desk.names(), ["prod.yaml"]);
    desk.make_certificates();
    let admin = "error: `admin` is the name of the administrator's own certificate\n\n\
                 hint: `etcd-ha deploy` issues and renews it; `etcd-ha certs export` exports it\n";
    assert_eq!(desk.run("certs issue -i prod.yaml --name admin"), said(2, "", admin));
    let root = "error: a client certificate with the common name `root` has all rights once authentication is enabled\n\n\
                hint: choose another common name with `--cn`, or confirm this one with `--cn root`\n";
    assert_eq!(desk.run("certs issue -i prod.yaml --name root"), said(2, "", root));
    let host = "error: `node01` is the name of a host, so it cannot be a client's common name\n\n\
                hint: give another one with `--cn`: with etcd's authentication on, some clients without a password are taken \
                for the user that is named like a host\n";
    for flags in ["--name node01", "--name app --cn node01"] {
        assert_eq!(desk.run(&format!("certs issue -i prod.yaml {flags}")), said(2, "", host), "{flags}");
    }
    for (flags, words) in [
        ("--name ../x", "a name consists of letters, digits, `-`, `_` and `.`, and begins with a letter or a digit"),
        ("--name x-key", "a name cannot end in `-key`, because key files do"),
        ("--name x --lifetime 90", "a whole number and a unit are needed: `30m`, `12h`, `90d`"),
    ] {
        let ended = desk.run(&format!("certs issue -i prod.yaml {flags}"));
        assert!(ended.status == 2 && ended.stderr.contains(words), "{flags}: {ended:?}");
    }
    assert!(!desk.path("prod.pki/clients").exists());
    let ended = desk.run("certs issue -i prod.yaml --name boss --cn root");
    assert_eq!(ended.status, 0);
    assert!(ended.stderr.starts_with("warning: etcd takes clients with this certificate for `root`, "), "{ended:?}");
}

#[test]
fn a_lost_ca_is_not_replaced_while_client_certificates_exist() {
    let desk = issued();
    for file in std::fs::read_dir(desk.path("prod.pki")).unwrap() {
        let path = file.unwrap().path();
        if path.is_file() {
            std::fs::remove_file(path).unwrap();
        }
    }
    let ended = desk.run("health -i prod.yaml");
    assert_eq!(ended.status, 4);
    let words = "error: `prod.pki/ca-key.pem` is missing, but `prod.pki/clients/app1-key.pem` exists\n";
    assert!(ended.stderr.starts_with(words), "{}", ended.stderr);
}

#[test]
fn exports_a_private_pem_file() {
    if !installed("openssl") {
        return;
    }
    let desk = issued();
    let wrote = "wrote prod.exports/app1.pem: certificate, key and CA of `app1`; its key is not encrypted\n";
    assert_eq!(desk.run("certs export -i prod.yaml --name app1"), said(0, "", wrote));
    assert_eq!(mode(&desk.path("prod.exports/app1.pem")), 0o600);
    let parts =
        ["clients/app1.pem", "clients/app1-key.pem", "ca.pem"].map(|file| desk.read(&format!("prod.pki/{file}")));
    assert_eq!(desk.read("prod.exports/app1.pem"), parts.concat());
    assert_eq!(desk.read("prod.exports/.gitignore"), "*\n");
    sh(&desk, "sh", "cd prod.exports; openssl x509 -in app1.pem -noout && openssl pkey -in app1.pem -noout");
    sh(&desk, "sh", "openssl pkcs12 -export -in prod.exports/app1.pem -out app1.p12 -passout pass:x && rm app1.p12");

    let exists = "error: `prod.exports/app1.pem` is there already\n\n\
                  hint: nothing was overwritten; `--force` does so, `--to` names another file\n";
    assert_eq!(desk.run("certs export -i prod.yaml --name app1"), said(2, "", exists));
    assert_eq!(desk.run("certs export -i prod.yaml --name app1 --force"), said(0, "", wrote));
    // No temporary file is left.
    assert_eq!(desk.names(), ["prod.exports", "prod.pki", "prod.yaml"]);
    assert_eq!(std::fs::read_dir(desk.path("prod.exports")).unwrap().count(), 2);
    assert_eq!(desk.run("certs export -i prod.yaml --name app1 --to -"), said(0, &parts.concat(), ""));
    let admin = ["admin.pem", "admin-key.pem", "ca.pem"].map(|file| desk.read(&format!("prod.pki/{file}")));
    assert_eq!(desk.run("certs export -i prod.yaml --to -"), said(0, &admin.concat(), ""));
}

#[test]
fn rejected_exports() {
    let desk = Desk::with_inventory();
    assert_eq!(desk.run("certs export -i prod.yaml"), said(1, "", NO_PKI));
    desk.make_certificates();
    let unknown = "error: this PKI folder has no client certificate `app9`\n\n\
                   hint: it has `admin`; use the copy of the folder that has issued it, or issue one with `etcd-ha certs issue --name app9`\n";
    assert_eq!(desk.run("certs export -i prod.yaml --name app9"), said(2, "", unknown));
    std::fs::copy(desk.path("prod.pki/node01-peer-key.pem"), desk.path("prod.pki/admin-key.pem")).unwrap();
    let mixed = "error: `prod.pki/admin.pem` cannot be used: its key belongs to another certificate\n\n\
                 hint: `etcd-ha deploy` replaces the admin certificate, `etcd-ha certs issue --force` a client certificate\n";
    assert_eq!(desk.run("certs export -i prod.yaml"), said(1, "", mixed));
    assert_eq!(desk.names(), ["prod.pki", "prod.yaml"]);
}

#[test]
fn env_sets_the_variables_of_etcdctl() {
    let desk = issued();
    let folder = desk.home.path().join(".local/state/etcd-ha/prod/client");
    let at = folder.display();
    let endpoints = "https://192.0.2.1:2379,https://192.0.2.2:2379,https://192.0.2.3:2379";
    let sets = format!(
        "export ETCDCTL_ENDPOINTS={endpoints}\nexport ETCDCTL_CACERT={at}/ca.pem\n\
         export ETCDCTL_CERT={at}/admin.pem\nexport ETCDCTL_KEY={at}/admin-key.pem\n"
    );
    assert_eq!(desk.run("connect shell -i prod.yaml"), said(0, &sets, ""));
    assert_eq!(mode(&folder), 0o700);
    for (kept, from) in [("ca.pem", "ca.pem"), ("admin.pem", "admin.pem"), ("admin-key.pem", "admin-key.pem")] {
        assert_eq!(mode(&folder.join(kept)), 0o600, "{kept}");
        assert_eq!(std::fs::read_to_string(folder.join(kept)).unwrap(), desk.read(&format!("prod.pki/{from}")));
    }
    // Wrong modes and contents are corrected.
    std::fs::set_permissions(&folder, std::fs::Permissions::from_mode(0o755)).unwrap();
    std::fs::set_permissions(folder.join("ca.pem"), std::fs::Permissions::from_mode(0o644)).unwrap();
    std::fs::write(folder.join("admin-key.pem"), "old").unwrap();
    assert_eq!(desk.run("connect shell -i prod.yaml"), said(0, &sets, ""));
    assert_eq!((mode(&folder), mode(&folder.join("ca.pem"))), (0o700, 0o600));
    assert_eq!(std::fs::read_to_string(folder.join("admin-key.pem")).unwrap(), desk.read("prod.pki/admin-key.pem"));

    let line = &json(&desk.run("-o json connect shell -i prod.yaml --name app1").stdout)[0];
    assert_eq!((&line["cluster"], &line["name"]), (&"prod".into(), &"app1".into()));
    assert_eq!(line["env"]["ETCDCTL_CERT"], format!("{at}/app1.pem"));
    assert_eq!(line["env"]["ETCDCTL_ENDPOINTS"], endpoints);
    let names: Vec<&str> = vec!["ENDPOINTS", "CACERT", "CERT", "KEY"];
    let unset: String = names.iter().map(|name| format!("unset ETCDCTL_{name}\n")).collect();
    assert_eq!(desk.run("connect shell --unset"), said(0, &unset, ""));
    let fresh = Desk::with_inventory();
    assert_eq!(fresh.run("connect shell -i prod.yaml"), said(1, "", NO_PKI));
}

/// The name of the state folder has characters that every shell quotes differently.
#[test]
fn env_works_in_every_shell() {
    let desk = issued();
    let state = desk.path("a b'c!d$e\\f;g");
    let said: Vec<(&str, &str, Said)> = [
        ("sh", "sh", "eval \"$(cat vars)\"; printf '%s' \"$ETCDCTL_KEY\"; eval \"$(cat gone)\"; printf '|%s' \"$ETCDCTL_KEY\""),
        ("zsh", "sh", "eval \"$(cat vars)\"; printf '%s' \"$ETCDCTL_KEY\"; eval \"$(cat gone)\"; printf '|%s' \"$ETCDCTL_KEY\""),
        ("fish", "fish", "cat vars | source; printf '%s' \"$ETCDCTL_KEY\"; cat gone | source; printf '|%s' \"$ETCDCTL_KEY\""),
        ("fish", "fish", "eval (cat vars); printf '%s' \"$ETCDCTL_KEY\"; eval (cat gone); printf '|%s' \"$ETCDCTL_KEY\""),
        ("tcsh", "csh", "eval \"`cat vars`\"; printf '%s' \"$ETCDCTL_KEY:q\"; eval \"`cat gone`\"; printf '|'; printenv ETCDCTL_KEY; true"),
    ]
    .into_iter()
    .filter(|(shell, ..)| installed(shell))
    .map(|(shell, kind, script)| {
        let state = state.to_str().unwrap();
        let ended = desk.run_with(&format!("connect shell -i prod.yaml --shell {kind}"), &[("XDG_STATE_HOME", state)]);
        desk.write("vars", &ended.stdout);
        desk.write("gone", &desk.run(&format!("connect shell --unset --shell {kind}")).stdout);
        let stdout = sh(&desk, shell, script);
        (shell, script, Said { stdout, ..ended })
    })
    .collect();
    let want = format!("{}/etcd-ha/prod/client/admin-key.pem|", state.display());
    for (shell, script, said) in said {
        assert_eq!(
            (said.status, said.stdout.as_str(), said.stderr.as_str()),
            (0, want.as_str(), ""),
            "{shell}: {script}"
        );
    }
}

#[test]
fn verify_of_members_that_cannot_be_reached() {
    let desk = Desk::with_inventory();
    assert_eq!(desk.run("certs verify -i prod.yaml"), said(1, "", NO_PKI));
    desk.make_certificates();
    let ended = desk.run("certs verify -i prod.yaml --timeout 2");
    let row = |n: u32, port: &str| format!("node0{n}  {port}  -        -          -    not reached\n");
    let rows: String = (1..=3).map(|n| row(n, "client 2379") + &row(n, "peer 2380  ")).collect();
    let problem = |n: u32, port: &str| {
        format!(
            "\nnode0{n}, {port}:\n  ssh: host `node0{n}`: `127.0.0.1:{n}` refused the connection\n  \
             hint: `etcd-ha ssh show` shows how the host is reached; `--direct` asks members without SSH\n"
        )
    };
    let problems: String = (1..=3).map(|n| problem(n, "client port 2379") + &problem(n, "peer port 2380")).collect();
    let head = "HOST    PORT         SUBJECT  DAYS LEFT  TLS  VERDICT\n";
    let want = format!("{head}{rows}{problems}\n0 of 6 ports as they should be, 6 not reached\n");
    assert_eq!(ended, said(1, &want, ""));
    let lines = json(&desk.run("-o json certs verify -i prod.yaml --timeout 2").stdout);
    assert_eq!(
        lines[0],
        serde_json::json!({
            "v": 1, "host": "node01", "role": "client", "port": 2379, "verdict": "not reached", "tls": null,
            "problems": ["ssh: host `node01`: `127.0.0.1:1` refused the connection"],
            "hints": ["`etcd-ha ssh show` shows how the host is reached; `--direct` asks members without SSH"],
        })
    );
    assert_eq!(lines[6], serde_json::json!({ "v": 1, "ports": 6, "good": 0 }));
}

#[test]
fn connect_names_files_that_exist() {
    let desk = issued();
    for name in ["admin", "app1"] {
        let said = desk.run(&format!("connect patroni -i prod.yaml --name {name}"));
        let rows = said.stdout.lines().filter_map(|line| line.strip_prefix("#   "));
        let files: Vec<&str> = rows.filter_map(|row| row.split(' ').next()).collect();
        assert_eq!(files.len(), 3, "{said:?}");
        assert!(files.iter().all(|file| desk.path(file).exists()), "{files:?}");
    }
}

#[test]
fn the_json_of_connect_has_the_text_and_names_files_that_exist() {
    let desk = issued();
    for kind in ["client", "kubeadm", "patroni", "prometheus --all-keys"] {
        let line = format!("connect {kind} -i prod.yaml --name app1");
        let text = desk.run(&line).stdout;
        let said = desk.run(&format!("{line} -o json"));
        let answer: serde_json::Value = serde_json::from_str(&said.stdout).unwrap();
        assert_eq!(answer["configuration"], text, "{said:?}");
        for file in ["ca", "certificate", "key"] {
            assert!(desk.path(answer[file].as_str().unwrap()).exists(), "{said:?}");
        }
        assert!(answer["login"].is_null() && !answer["endpoints"].as_array().unwrap().is_empty(), "{said:?}");
    }
}

#[test]
fn a_runbook_is_a_web_page_without_a_password() {
    let desk = Desk::new();
    let said = desk.run("connect prometheus --rules --runbook https://wiki.example.com/a");
    assert!(said.stdout.contains("runbook_url: \"https://wiki.example.com/a#etcdnoleader\""), "{said:?}");
    for (url, reason) in [
        ("docs/alerts.md", "expected a URL"),
        ("https://ops:secret@wiki.example.com/a", "would show the password"),
        ("https://wiki.example.com/#/a", "cannot have one"),
    ] {
        let said = desk.run(&format!("connect prometheus --rules --runbook {url}"));
        assert!(said.stdout.is_empty() && said.stderr.contains(reason), "{said:?}");
    }
}

#[test]
fn connect_warns_a_client_of_the_gateway_that_it_is_off() {
    let desk = Desk::new();
    for is_on in [true, false] {
        let settings = format!("etcd: {{ settings: {{ enable-grpc-gateway: {is_on} }} }}");
        let rest = "release: { url: 'file:///none/etcd.tar.gz' }\ntls: { clients: http, peers: http }\nhosts: [{ name: a, address: 127.0.0.1 }]";
        desk.write("prod.yaml", &format!("cluster: prod\n{settings}\n{rest}\n"));
        let said = desk.run("connect patroni -i prod.yaml --dry-run");
        assert_eq!(said.stderr.contains("gateway, which is off on a;"), !is_on, "{said:?}");
    }
}
