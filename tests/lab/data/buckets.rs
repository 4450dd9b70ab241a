//! The same backups against two S3 servers.

use crate::fixture::require_micromamba;
use crate::members::Members;
use crate::s3::{Kind, S3, SECRET};
use crate::site::{Inventory, Site, files_below};

pub fn s3s_fs_keeps_backups_in_parts() {
    keeps_backups_in_parts(Kind::S3sFs);
}

pub fn rclone_keeps_backups_in_parts() {
    require_micromamba();
    keeps_backups_in_parts(Kind::Rclone);
}

fn keeps_backups_in_parts(kind: Kind) {
    let site = Site::up_from(1, "clients").with_release();
    let s3 = S3::of_kind(&site, kind);
    let sections = format!("backup: {{ schedule: '2099-01-01', keep: 1, targets: [{{ {} }}] }}\n", s3.target("a+b@c"));
    site.write(&Inventory { sections, ..site.inventory(1..=1) });
    let right = std::fs::read_to_string(site.path("s3.env")).unwrap();
    site.write_file("s3.env", &right.replace(SECRET, "wrong"));
    site.run("deploy")
        .fails(4, "change.backups-unknown")
        .says(&["`s3://backups/a+b@c` could not be searched", "nothing was changed"]);
    site.run("deploy --new-cluster")
        .exits(1)
        .says(&["cannot copy to s3://backups/a+b@c: it answered with HTTP status 403 SignatureDoesNotMatch"]);
    site.run("backup list").exits(1).says(&["403 SignatureDoesNotMatch", "check the secret key"]);
    site.write_file("s3.env", &right);
    site.run("deploy").exits(0).says(&["have a session token"]).never_says(&[SECRET, "could not restore"]);

    // Three parts.
    let members = Members::of(&site, 1);
    let fill =
        format!("for n in $(seq 9); do head -c 1300000 /dev/urandom | {} put large/$n; done", members.etcdctl_line(1));
    site.lab.read("node01", &fill);
    members.etcdctl(1, "put taken-by the-member");
    site.lab.read("node01", "systemctl start etcd-ha-backup || { journalctl -u etcd-ha-backup >&2; exit 1; }");
    let stored = || files_below(&site.path("s3/backups"));
    let [database, _manifest] = &stored()[..] else { panic!("{:?}", stored()) };
    assert!(database.metadata().unwrap().len() > 10 << 20);
    let copy = format!("s3://backups/a+b@c/{}", database.file_name().unwrap().display());
    site.run(&format!("backup verify {copy}")).exits(0).says(&["10 keys"]);

    members.etcdctl(1, "put taken-by the-controller");
    site.run("backup").exits(0).says(&[&format!("deleted {copy}")]);
    assert_eq!(stored().len(), 2);
    let ran = site.run("backup get latest taken-by").exits(0).says(&["reading s3://"]);
    assert_eq!(ran.stdout, "the-controller");

    // Only the members have valid credentials.
    site.write_file("wrong.env", &right.replace(SECRET, "wrong"));
    let inventory = std::fs::read_to_string(site.path("lab.yaml")).unwrap().replace("2099", "2098");
    site.write_file("lab.yaml", &inventory.replace(" credentials: { file: s3.env", " credentials: { file: wrong.env"));
    site.run("deploy").exits(0).says(&["this machine could not restore the members' backups", "403"]);
}
