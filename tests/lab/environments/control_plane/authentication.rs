//! A deploy turns authentication on under a real API server and a real Patroni.

use super::{Kubernetes, inventory};
use crate::adoption::edit;
use crate::clients::{
    assert_undisturbed, copy_files, install_newest_patroni, start_inserts, start_patroni, wait_for_two_cycles,
};
use crate::fixture::require_micromamba;
use crate::site::{Inventory, Site};
use crate::users::{SCHEDULE, assert_backups_work};
use std::fs;

const CLIENTS: &str = "clients:
  pg-main: { kind: patroni, scope: main, password: { command: echo 0123 } }
  k8s: { kind: kubernetes, user: apiserver-etcd-client }
";

pub fn declared_clients_and_backups_work_while_authentication_is_turned_on() {
    require_micromamba();
    let site = Site::up_from(4, "clients").with_release();
    install_newest_patroni(&site);
    site.write(&Inventory {
        sections: format!("{SCHEDULE}auth: {{ enabled: false }}\n{CLIENTS}"),
        ..inventory(&site, &[1, 2, 3])
    });
    site.run("deploy").exits(0);
    site.run("connect patroni --name pg-main").exits(0);
    let section = fs::read_to_string(site.path("lab.pki/clients/pg-main.yaml")).unwrap();
    copy_files(&site, 1, &section, "postgres");
    start_patroni(&site, 1, &section);
    start_inserts(&site);
    let kubernetes = Kubernetes::start(&site, 4);
    kubernetes.assert_works("before");
    site.run("certs issue --name forgotten").exits(0);

    edit(&site, "enabled: false", "enabled: true");
    site.run("deploy").exits(4).says(&[&site.lab.address(4), "certificate: forgotten\n", "nothing was changed"]);
    site.run("deploy --cut-off-clients").exits(0).is_healthy(3);
    site.run_with("etcdctl -i lab.yaml --client forgotten get /registry/").exits(1).says(&["permission denied"]);
    kubernetes.assert_works("after");
    assert_backups_work(&site, &[1, 2, 3]);
    site.run("restart").exits(0);
    wait_for_two_cycles(&site);
    assert_undisturbed(&site);
    kubernetes.assert_works("restarted");
}
