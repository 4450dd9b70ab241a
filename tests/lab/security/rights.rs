//! What a repeated `connect` does to the rights of a client.

use crate::adoption::edit;
use crate::site::Site;
use crate::terminal::Terminal;
use std::fs;

pub fn connect_keeps_the_rights_that_others_granted() {
    let site = Site::deployed_alone();
    let etcdctl = |words: &str| site.run_with(&format!("etcdctl -i lab.yaml {words}"));
    let may = |words: &str| etcdctl(&format!("--client shop {words}")).exits(0);
    let may_not = |words: &str| etcdctl(&format!("--client shop {words}")).exits(1).says(&["permission denied"]);
    let connect = |flags: &str| site.run(&format!("connect client --name shop {flags}")).exits(0);
    connect("--prefix /shop/ --all-keys");
    etcdctl("auth enable").exits(0);
    for grant in ["read /shared/", "read /shared/ --prefix", "readwrite /queue/ --prefix"] {
        etcdctl(&format!("role grant-permission shop {grant}")).exits(0);
    }
    connect("--prefix /shop/").never_says(&["lose"]);
    may("get /shared/x");
    connect("").says(&[&format!("https://{}:2379", site.lab.name(1))]);

    let loss = "the right to read and write the keys below /shop/";
    connect("--prefix /shared/ --dry-run").says(&[&format!("would lose {loss}")]);
    edit(&site, "hosts:\n", "confirm: always\nhosts:\n");
    let answer = |keys| {
        let terminal = Terminal::open(&site, "etcd-ha connect client -i lab.yaml --name shop --prefix /shared/");
        let (code, screen) = terminal.answer(&[("[y/N] ", keys)]);
        assert!(screen.contains(loss), "{screen}");
        code
    };
    assert_eq!(answer("n\n"), Some(130));
    may("put /shop/x 1");
    assert_eq!(answer("y\n"), Some(0));
    may_not("get /shop/x");
    may("put /shared/x 1");

    connect("--prefix /shop/").says(&["loses the right to write the keys below /shared/"]);
    may_not("put /shared/x 1");
    may("get /shared/x");
    may("put /queue/x 1");

    // Without its marker, the role is as the released programs made it.
    site.run("connect patroni --role --scope a").exits(0);
    etcdctl("role delete etcd-ha:patroni:before=none:/service/a/").exits(0);
    etcdctl("role grant-permission patroni read /shared/ --prefix").exits(0);
    site.run("connect patroni --role --scope b").exits(0).says(&["loses", "/service/a/"]);
    etcdctl("role get patroni").says(&["/shared/", "/service/b/"]).never_says(&["/service/a/"]);

    // New endpoints also reach the file with the password.
    site.run("connect client --name web --prefix /web/ --gateway").exits(0);
    let read_file = || fs::read_to_string(site.path("lab.pki/clients/web.yaml")).unwrap();
    let before = read_file();
    edit(&site, "etcd:\n", "etcd:\n  client_port: 12379\n");
    site.run("connect client --name web").exits(0).says(&[":12379"]).never_says(&["password:"]);
    assert_eq!(read_file(), before.replace(":2379", ":12379"));
}
