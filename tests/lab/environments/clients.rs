//! Real clients, configured with nothing but the output of `etcd-ha connect`.

pub mod remembered;

use crate::alerts;
use crate::fixture::programs;
use crate::members::{Members, node};
use crate::restore::{RECOVER, RESTORE};
use crate::site::{Inventory, Site, shell};
use crate::waiting::eventually;
use serde_json::Value;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::time::Duration;

/// Copies the files as the comments of the configuration say.
pub fn copy_files(site: &Site, host: usize, configuration: &str, owner: &str) {
    let rows: Vec<_> = configuration.lines().filter_map(|line| line.strip_prefix("#   ")?.split_once(' ')).collect();
    assert_eq!(rows.len(), 3, "{configuration}");
    for (from, to) in rows {
        let text = fs::read_to_string(site.path(from)).unwrap();
        write(site, host, to.trim(), &text, owner);
    }
}

pub fn write(site: &Site, host: usize, path: &str, text: &str, owner: &str) {
    let script = format!(
        "mkdir -p $(dirname {path}); cat >{path} <<'END'\n{text}\nEND\nchmod 600 {path}; chown -R {owner}: $(dirname {path})"
    );
    site.lab.read(&node(host), &script);
}

/// Patroni's whole configuration, with this section for etcd.
pub fn patroni(site: &Site, host: usize, section: &str) -> String {
    let address = site.lab.address(host);
    format!(
        "scope: main
name: {name}
{section}
restapi: {{ listen: '{address}:8008', connect_address: '{address}:8008' }}
bootstrap:
  dcs: {{ postgresql: {{ use_pg_rewind: true }} }}
  initdb: [{{ encoding: UTF8 }}, {{ locale: C }}]
  pg_hba: [local all all trust, host all all 0.0.0.0/0 trust, host replication all 0.0.0.0/0 trust]
postgresql:
  listen: '{address}:5432'
  connect_address: '{address}:5432'
  data_dir: /var/lib/postgresql/patroni
  bin_dir: /usr/lib/postgresql/15/bin
  parameters: {{ unix_socket_directories: /tmp }}
  authentication: {{ superuser: {{ username: postgres }}, replication: {{ username: replicator }} }}
",
        name = node(host)
    )
}

/// Starts Patroni with this section for etcd, and waits for PostgreSQL.
pub fn start_patroni(site: &Site, host: usize, section: &str) {
    write(site, host, "/etc/patroni/config.yml", &patroni(site, host, section), "postgres");
    site.lab.read(&node(host), "systemctl start patroni");
    let up = || site.lab.exec(&node(host), "psql -U postgres -h /tmp -c 'select 1'").status.success();
    eventually("PostgreSQL runs", Duration::from_secs(90), up);
}

/// Has a client on node01, the primary, insert rows all the time.
pub fn start_inserts(site: &Site) {
    eventually("it is the primary", Duration::from_secs(30), || sql(site, "select pg_is_in_recovery()") == "f");
    sql(site, "create table rows (at timestamptz)");
    let insert = "PGCONNECT_TIMEOUT=2 psql -U postgres -h /tmp -qc 'insert into rows values (now())'";
    write(site, 1, "/srv/insert", &format!("while :; do {insert} 2>>/tmp/failed; sleep 0.3; done"), "root");
    site.lab.read("node01", ": >/tmp/failed; systemd-run --quiet --unit=insert sh /srv/insert");
}

/// Runs a statement on the primary.
fn sql(site: &Site, statement: &str) -> String {
    site.lab.read("node01", &format!("psql -U postgres -h /tmp -qAtc \"{statement}\""))
}

/// Checks that PostgreSQL on node01 accepted every insert and was never demoted.
#[track_caller]
pub fn assert_undisturbed(site: &Site) {
    let before = sql(site, "select count(*) from rows");
    eventually("rows are written", Duration::from_secs(10), || sql(site, "select count(*) from rows") != before);
    let failed = site.lab.read("node01", "cat /tmp/failed");
    let log = || site.lab.read("node01", "journalctl -u patroni -o short-precise --no-pager | tail -n 60");
    assert!(failed.is_empty(), "some inserts failed: {failed}\n{}", log());
    // Each promotion begins a new timeline.
    assert_eq!(sql(site, "select timeline_id, pg_is_in_recovery() from pg_control_checkpoint()"), "1|f");
}

/// Waits until Patroni on node01 has renewed its lock twice more.
pub fn wait_for_two_cycles(site: &Site) {
    let count = "journalctl -u patroni -o cat | grep -c 'the leader with the lock' || :";
    let cycles = || site.lab.read("node01", count).parse::<u32>().unwrap();
    let before = cycles();
    eventually("Patroni renews its lock", Duration::from_secs(90), || cycles() >= before + 2);
}

pub fn the_example_reboots_no_primary_of_patroni() {
    let site = Site::up_from(3, "clients").with_release();
    install_newest_patroni(&site);
    site.run("deploy").exits(0);
    let section = site.run("connect patroni").exits(0).stdout;
    let note_role =
        "[Service]\nExecStop=/bin/sh -c 'psql -h /tmp -Atc \"select pg_is_in_recovery()\" >>/var/lib/postgresql/stops'";
    for host in [1, 2] {
        copy_files(&site, host, &section, "postgres");
        write(&site, host, "/etc/systemd/system/patroni.service.d/note.conf", note_role, "root");
        site.lab.read(&node(host), "systemctl enable --quiet patroni; systemctl daemon-reload");
        start_patroni(&site, host, &section);
    }
    // This standby streams all the time, but is no member of Patroni's cluster.
    let archiver = format!("pg_receivewal -h {} -U replicator -D /var/tmp", site.lab.address(1));
    site.lab.read("node01", &format!("systemd-run --quiet --unit=archiver /usr/lib/postgresql/15/bin/{archiver}"));
    let archivers = "select count(*) from pg_stat_replication where application_name = 'pg_receivewal'";
    eventually("the archiver streams", Duration::from_secs(30), || sql(&site, archivers) == "1");
    sql(&site, "create table kept as select 42");
    for host in 1..=3 {
        site.lab.read(&node(host), ": >/etc/apt/sources.list; touch /run/reboot-required");
    }
    site.run(&format!("playbook run {}/examples/patch-patroni.yaml", crate::program::REPOSITORY))
        .exits(0)
        .is_healthy(3);
    for host in [1, 2] {
        assert_eq!(
            site.lab.read(&node(host), "cat /var/lib/postgresql/stops"),
            "t",
            "node0{host} stopped once, as a replica"
        );
        assert_eq!(site.lab.read(&node(host), "psql -U postgres -h /tmp -Atc 'select * from kept'"), "42");
    }
}

pub fn patroni_keeps_its_primary_while_authentication_is_enabled() {
    let site = Site::up_from(3, "clients").with_release();
    install_newest_patroni(&site);
    enable_authentication_under_patroni(site);
}

pub fn install_newest_patroni(site: &Site) {
    for host in [1, 2] {
        let root = site.lab.folder().join(node(host)).join("m");
        let modules = "usr/lib/python3/dist-packages";
        shell(
            &root,
            &format!("rm -r {modules}/patroni*; cp -a '{}'/{modules}/* {modules}", programs("patroni").display()),
        );
    }
}

/// Debian 12's Patroni does not log in to renew a lease, which etcd requires since 3.5.28.
pub fn an_older_patroni_keeps_its_primary_with_an_older_etcd() {
    enable_authentication_under_patroni(Site::up_from(3, "clients").with_version(3, "3.5.16").with_release());
}

/// Patroni demotes its primary when it cannot use etcd, or gets an error that it does not know.
fn enable_authentication_under_patroni(site: Site) {
    site.run("deploy").exits(0);
    // The certificate has a common name, as it has for most clients.
    site.run("certs issue --name patroni").exits(0);
    let section = site.run("connect patroni").exits(0).stdout;
    for host in [1, 2] {
        copy_files(&site, host, &section, "postgres");
        start_patroni(&site, host, &section);
    }
    start_inserts(&site);

    for _ in 0..3 {
        site.run("restart").exits(0);
    }
    assert_undisturbed(&site);

    // The refusal says how to get a certificate that Patroni can use with authentication.
    let refused = site
        .run("connect patroni --role --all-keys")
        .exits(4)
        .says(&["the certificate of `patroni` has the common name `patroni`"]);
    let line = refused
        .stderr
        .split('`')
        .find_map(|part| part.strip_prefix("etcd-ha ").filter(|line| line.starts_with("certs issue ")))
        .unwrap();
    site.run_printed_line(&format!("{line} -i lab.yaml")).exits(0).says(&["no common name"]);
    for host in [1, 2] {
        copy_files(&site, host, &section, "postgres");
    }
    site.run("restart").exits(0);

    site.run("certs issue --name app1").exits(0);
    let made = site.run("connect patroni --role --all-keys").exits(0).says(&[
        "etcd has the user `patroni`, who may read and write the keys below /service/",
        "since they have no user: `app1`\n",
    ]);
    assert_eq!(made.stderr.contains("needs Patroni 4.1.1"), site.version != "3.5.16", "{made:?}");
    // Fewer rights replace the former ones.
    site.run("connect patroni --role --scope main --all-keys").exits(0).says(&["the keys below /service/main/\n"]);
    let rights = site.run_with("etcdctl -i lab.yaml role get patroni").exits(0).stdout;
    assert!(rights.contains("[/service/main/, ") && !rights.contains("[/service/, "), "{rights}");
    let file = site.path("lab.pki/clients/patroni.yaml");
    assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);
    let section = fs::read_to_string(&file).unwrap();
    let password = section.lines().find_map(|line| line.strip_prefix("  password: ")).unwrap();
    let made = made.never_says(&[password]);
    for host in [1, 2] {
        write(&site, host, "/etc/patroni/config.yml", &patroni(&site, host, &section), "postgres");
        site.lab.read(&node(host), "systemctl reload patroni");
    }
    let kubernetes = site.run("connect kubeadm --role").exits(0).stdout;
    copy_files(&site, 3, &kubernetes, "root");
    let line = made.stderr.split("`etcd-ha ").find(|part| part.contains(" auth enable`")).unwrap();
    let line = line.split('`').next().unwrap();
    site.run_printed_line(line).exits(0).says(&["Authentication Enabled"]);
    assert_undisturbed(&site);
    site.run("restart").exits(0);
    wait_for_two_cycles(&site);
    assert_undisturbed(&site);

    // The user has no other keys, and a second run changes nothing.
    let members = Members::of(&site, 3);
    let get = |key: &str| {
        let ssl = "/etc/patroni/etcd";
        let line = format!(
            "/usr/local/bin/etcdctl --endpoints {} --cacert {ssl}/ca.pem --cert {ssl}/cert.pem --key {ssl}/key.pem \
             --user patroni:{password} get --prefix {key} --keys-only 2>&1 || true",
            members.endpoint(1)
        );
        site.lab.read("node01", &line)
    };
    // API servers compact the history, for which etcd wants the role `root`.
    let ssl = "/etc/kubernetes/pki";
    let etcdctl = format!(
        "/usr/local/bin/etcdctl --endpoints {} --cacert {ssl}/etcd/ca.crt --cert {ssl}/apiserver-etcd-client.crt --key \
         {ssl}/apiserver-etcd-client.key",
        members.endpoint(3)
    );
    assert_eq!(
        site.lab.read("node03", &format!("{etcdctl} put /registry/a b; {etcdctl} compact 2")),
        "OK\ncompacted revision 2"
    );
    assert!(get("/service/main/").contains("/service/main/leader"), "{}", get("/service/main/"));
    assert!(get("/other").contains("permission denied"), "{}", get("/other"));
    site.run("connect patroni --role").exits(0);
    assert_eq!(fs::read_to_string(&file).unwrap(), section);
    fs::remove_file(&file).unwrap();
    site.run("connect patroni --role").exits(4).says(&["`etcd-ha etcdctl user delete patroni`"]);
    site.run("deploy").exits(0).is_unchanged(3);
    assert_undisturbed(&site);
}

pub fn patroni_with_a_password_has_a_primary_after_a_restore() {
    let site = Site::up_from(3, "clients").with_release();
    install_newest_patroni(&site);
    site.write_file("password", "of-patroni");
    let sections = "auth: { enabled: true }\nclients:\n  patroni: { kind: patroni, password: { file: password } }\n";
    site.write(&Inventory { sections: sections.to_owned(), ..site.inventory(1..=3) });
    site.run("deploy").exits(0);
    site.run("connect patroni").exits(0);
    let section = fs::read_to_string(site.path("lab.pki/clients/patroni.yaml")).unwrap();
    // A token hangs if the cluster had a longer past at the login than the restored one will have.
    site.run("connect client --name app --prefix /app/").exits(0);
    for number in 0..60 {
        site.run_with(&format!("etcdctl -i lab.yaml --client app put /app/count {number}")).exits(0);
    }
    copy_files(&site, 1, &section, "postgres");
    start_patroni(&site, 1, &section);
    start_inserts(&site);
    site.run("backup").exits(0);

    let process = || site.lab.read("node01", "systemctl show patroni -p MainPID");
    let first_process = process();
    let assert_primary = || {
        wait_for_two_cycles(&site);
        assert_eq!(sql(&site, "insert into rows values (now()); select pg_is_in_recovery()"), "f");
        let leader = site.run_with("etcdctl -i lab.yaml get /service/main/leader --print-value-only").exits(0);
        assert_eq!((leader.stdout.trim(), process()), ("node01", first_process.clone()));
    };
    site.run(RESTORE).exits(0).never_says(&[remembered::RESTART_CLIENTS]);
    assert_primary();

    for host in [3, 2] {
        site.lab.read(&node(host), "systemctl stop etcd; rm -r /var/lib/etcd/member");
    }
    site.run(RECOVER).exits(0).never_says(&[remembered::RESTART_CLIENTS]);
    assert_primary();
}

pub fn prometheus_has_data_for_the_dashboard() {
    let site = Site::up_from(3, "clients").with_release();
    alerts::deploy_with_metrics(&site);
    let section = site.run("connect prometheus --all-keys").exits(0).stdout;
    copy_files(&site, 1, &section, "prometheus");
    let rules = site.run("connect prometheus --rules").exits(0).stdout;
    write(&site, 1, "/etc/prometheus/etcd.rules.yml", &rules, "prometheus");
    let configuration = format!(
        "global: {{ scrape_interval: 1s }}\nrule_files: [etcd.rules.yml]\n{section}{}",
        alerts::scrape_job(&site)
    );
    write(&site, 1, "/etc/prometheus/prometheus.yml", &configuration, "prometheus");
    let checked =
        site.lab.read("node01", "promtool check config /etc/prometheus/prometheus.yml; systemctl start prometheus");
    assert!(checked.contains("SUCCESS"), "{checked}");

    let dashboard: Value = serde_json::from_str(&site.run("connect prometheus --dashboard").exits(0).stdout).unwrap();
    let members = Members::of(&site, 3);
    let panels = dashboard["panels"].as_array().unwrap();
    assert!(panels.len() > 10, "{dashboard}");
    for panel in panels {
        let query = panel["targets"][0]["expr"].as_str().unwrap();
        let query = query.replace("$cluster", "lab").replace("$__rate_interval", "10s");
        let query = format!("promtool query instant http://localhost:9090 '{query}' 2>&1 || true");
        eventually(&format!("{} has data", panel["title"]), Duration::from_secs(60), || {
            members.etcdctl(1, "put load 1");
            let values = site.lab.read("node01", &query);
            // A histogram without observations has no quantile.
            let has_all = if query.contains("by (target)") {
                values.contains(r#"target="member""#)
            } else {
                (1..=3).all(|host| values.contains(&node(host)))
            };
            has_all && !values.contains("NaN")
        });
    }
    let rules = site.lab.read("node01", "promtool query instant http://localhost:9090 'ALERTS' 2>&1");
    assert!(!rules.contains("firing"), "{rules}");
    alerts::assert_alerts(&site);
}
