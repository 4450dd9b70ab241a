//! The backups that the members take by themselves, when something is wrong.

use crate::members::{Members, node};
use crate::site::{Inventory, Site, shell};
use crate::waiting::eventually;
use serde_json::Value;
use std::time::Duration;

const ALL: [usize; 3] = [1, 2, 3];

/// Writes an inventory whose timers never fire, with a target on node04 that does not know the members' key yet.
fn schedule(site: &Site, hosts: &[usize], more: &str) {
    shell(&site.path(""), "[ -e member ] || ssh-keygen -q -t ed25519 -N '' -f member");
    let key = site.lab.read("node04", "cat /etc/ssh/ssh_host_ed25519_key.pub");
    let sections = format!(
        "backup:\n  schedule: '2099-01-01'\n  keep: {{ last: 1 }}\n  {more}\n  targets:\n\
         \x20 - {{ to: 'ssh://ops@{}/home/ops/etcd', public_key: '{key}', member_credentials: {{ file: member }} }}\n",
        site.lab.address(4)
    );
    site.write(&Inventory { sections, ..site.inventory(hosts.iter().copied()) });
}

fn manifests(site: &Site, host: usize, folder: &str) -> Vec<Value> {
    let text = site.lab.read(&node(host), &format!("cat {folder}/*.json 2>/dev/null || :"));
    serde_json::Deserializer::from_str(&text).into_iter().map(Result::unwrap).collect()
}

/// Starts the job on these hosts, as their timers would. Returns the one whose backup reached the target.
#[track_caller]
fn round(site: &Site, hosts: &[usize]) -> usize {
    let before = manifests(site, 4, "/home/ops/etcd");
    let job = "systemctl reset-failed; systemctl start etcd-ha-backup; journalctl -n 8 -u etcd-ha-backup";
    let lab = &site.lab;
    let logs: Vec<String> = std::thread::scope(|scope| {
        let jobs: Vec<_> = hosts.iter().map(|host| scope.spawn(move || lab.read(&node(*host), job))).collect();
        jobs.into_iter().map(|job| job.join().unwrap()).collect()
    });
    let new: Vec<_> = manifests(site, 4, "/home/ops/etcd").into_iter().filter(|one| !before.contains(one)).collect();
    assert_eq!(new.len(), 1, "{new:?}\n{}", logs.join("\n"));
    *hosts.iter().find(|host| new[0]["member"] == node(**host)).unwrap()
}

/// Runs the job's checks on one host, whoever's turn it is, and returns the output.
fn trial(site: &Site, host: usize) -> String {
    site.lab.read(&node(host), "sh /etc/etcd/backup-job/run.sh trial || :")
}

pub fn an_accepted_schedule_produces_backups() {
    let site = Site::up_from(4, "clients").with_release();
    let on = |host, script: &str| site.lab.read(&node(host), script);
    ALL.iter().for_each(|host| drop(on(*host, "install -d -m 2770 -o nobody -g backup /mnt/share")));
    schedule(&site, &ALL, "member_folder: /mnt/share");
    for _ in 0..2 {
        site.run("deploy").exits(1).says(&["cannot copy to ssh://ops@", "Permission denied", "`member_credentials`"]);
    }
    on(4, &format!("echo '{}' >>/home/ops/.ssh/authorized_keys", shell(&site.path(""), "cat member.pub")));
    site.run("deploy").exits(0).is_healthy(3);
    site.run("deploy").exits(0).is_unchanged(3);
    assert_eq!(on(4, "ls -A /home/ops/etcd") + &on(1, "ls -A /mnt/share"), "", "the trial left files");

    // The last backup before the loss of the keys stays. The jobs write nothing.
    let members = Members::of(&site, 3);
    for words in ["put a 1", "put b 2", "compact 3"] {
        members.etcdctl(1, words);
    }
    let first = round(&site, &ALL);
    assert_eq!(on(first, "ls -A /mnt/share | wc -l"), "2", "it was compared and delivered");
    members.etcdctl(1, "del a c");
    round(&site, &[first]);
    members.etcdctl(1, "put truth the-whole-truth");
    round(&site, &[first]);
    let kept = manifests(&site, first, "/mnt/share");
    let numbers: Vec<_> = kept.iter().map(|one| format!("{} at {}", one["keys"], one["revision"])).collect();
    assert_eq!(numbers, ["2 at 3", "1 at 5"]);
    assert_eq!(kept[0]["cluster_id"], on(1, "sed -n 's/^HA_CLUSTER_ID=//p' /etc/etcd/active/etcd.conf"));
    // The others did not take part in those rounds, and would take the leases for those of the next one.
    let etcdctl = members.etcdctl_line(1);
    on(1, &format!("{etcdctl} lease list | tail -n +2 | xargs -r -n 1 {etcdctl} lease revoke || :"));

    // The first member has no room, and the second has no timer.
    let first = round(&site, &ALL);
    on(first, "mount -t tmpfs -o size=20m,mode=700 small /mnt/share");
    let second = round(&site, &ALL);
    assert_ne!(second, first);
    let third = 6 - first - second;
    assert_eq!(round(&site, &[first, third]), third);
    assert!(trial(&site, first).contains("MiB of space"));
    site.run("status").says(&[&format!("{}: its last backup failed", node(first)), "make room"]);
    site.run("explain").exits(3).says(&["its last backup failed"]);
    site.run("explain -o json").fails(3, "backups");
    site.run("status --strict").exits(3);
    on(first, "umount /mnt/share");
    site.run("deploy").exits(0).says(&["try the backup job again"]);
    site.run("status").exits(0).never_says(&["failed"]);

    for words in ["user add root:x", "role add root", "user grant-role root root", "auth enable"] {
        members.etcdctl(1, words);
    }
    site.run("plan").exits(0).says(&["add a user with all rights for the backup job"]);
    site.run("deploy").exits(0);
    round(&site, &ALL);
    site.run_with("etcdctl auth disable").exits(0);

    // A member with damaged data, and then in a cluster of its own with the same ID.
    let kept = manifests(&site, first, "/mnt/share");
    on(
        first,
        "systemctl stop etcd; sed -i s/the-whole-truth/another-truth!!/ /var/lib/etcd/member/snap/db; systemctl start etcd",
    );
    assert_ne!(round(&site, &ALL), first);
    assert!(trial(&site, first).contains("data differs"));
    // At its usual port, it would tell the others that they are removed.
    on(first, "sed -i '/^ETCD_LISTEN_PEER/s/2380/2390/' /etc/etcd/active/etcd.conf");
    on(
        first,
        "sed -i '/^ExecStart=/s/$/ --force-new-cluster/' /etc/systemd/system/etcd.service; systemctl daemon-reload; systemctl restart etcd",
    );
    let other = format!("{} get a", members.etcdctl_line(second));
    eventually("the others serve", Duration::from_secs(60), || site.lab.exec(&node(second), &other).status.success());
    assert!(on(first, "sh /etc/etcd/backup-job/run.sh || :").contains("not in the same cluster"));
    // The same with another ID, after a restore by hand.
    let restore = "systemctl stop etcd; cd /var/lib/etcd; set -- /mnt/share/*.db; \
                   $(command -v etcdutl || echo etcdctl) snapshot restore $1 --data-dir r && rm -r member && mv r/member . && \
                   chown -R etcd: member && systemctl start etcd && rm /etc/etcd/backup-job/.members";
    on(first, restore);
    assert!(on(first, "sh /etc/etcd/backup-job/run.sh || :").contains("not in the same cluster"));
    assert_eq!(manifests(&site, first, "/mnt/share"), kept);
}

pub fn repairs_set_up_the_timer_despite_a_broken_target() {
    let site = Site::up_from(4, "clients").with_release();
    site.write(&site.inventory(1..=3));
    site.run("deploy").exits(0);
    let file = site.run("backup").exits(0).stdout.split_once(": ").unwrap().0.to_owned();
    schedule(&site, &ALL, "");
    let restore = format!("restore {file} --yes-restore lab");
    site.run(&restore).exits(0).says(&["its backup job does not work: cannot copy to"]).is_healthy(3);
    assert_eq!(site.lab.read("node02", "systemctl is-active etcd-ha-backup.timer"), "active");
    std::fs::remove_file(site.path("member")).unwrap();
    let replace = format!("replace node03 --with node04={}", site.lab.address(4));
    site.run(&replace).exits(0).says(&["the credentials cannot be read"]);

    // The inventory from before brings node03 back, beside its old data.
    site.write(&site.inventory(1..=3));
    for command in ["plan --prune", "deploy --prune"] {
        site.run(command).exits(0).says(&["has node03, which left the cluster, and lacks node04"]);
    }
    let destroyed = site.run("destroy --data --no-snapshot --yes-destroy lab").exits(0);
    destroyed.says(&["/var/lib/etcd/member.old-"]).never_says(&["not created by etcd-ha"]);
    assert_eq!(site.lab.read("node03", "ls -d /var/lib/etcd /etc/etcd 2>/dev/null || :"), "");
}

pub fn no_backup_is_reported_as_absent() {
    let site = Site::up(1).with_release();
    let write_folder = |folder: &str| {
        let sections = format!("backup: {{ schedule: '2099-01-01', member_folder: {folder} }}\n");
        site.write(&Inventory { sections, ..site.inventory(1..=1) });
    };
    write_folder("/srv/first");
    site.run("deploy").exits(0);
    let members = Members::of(&site, 1);
    members.etcdctl(1, "put key saved");
    let file = site.lab.read("node01", "systemctl start etcd-ha-backup; cd /srv/first; ls *.db");
    let assert_found = || {
        site.run("backup list").exits(0).says(&[&format!("node01:/srv/first/{file}")]);
        for name in ["latest", &file] {
            assert_eq!(site.run(&format!("backup get {name} key")).exits(0).stdout, "saved");
        }
    };
    // After the second deploy, no spec has the first folder.
    for folder in ["/srv/second", "/srv/third"] {
        write_folder(folder);
        assert_found();
        site.run("deploy").exits(0);
        assert_found();
    }

    site.lab.read("node01", "mv /root/.ssh /root/.ssh-aside");
    site.run("status").says(&["last good backup: unknown"]).never_says(&["none scheduled"]);
    site.write(&site.inventory(1..=1));
    site.run("backup list").exits(0).says(&["may have backups there"]).never_says(&["no backups"]);
    site.run("backup verify latest").exits(1).says(&["could not be searched"]);
    site.lab.read("node01", "mv /root/.ssh-aside /root/.ssh");

    site.write(&Inventory { sections: "backup: { schedule: never }\n".to_owned(), ..site.inventory(1..=1) });
    site.run("status").says(&["the members have a timer"]);
    site.run("deploy").exits(0);
    site.run("destroy --data --no-snapshot --yes-destroy lab").exits(0);
    assert_found();
    site.run("explain").says(&[&file]);
    site.run("restore latest --yes-restore lab").exits(0);
    assert_eq!(members.etcdctl(1, "get key --print-value-only"), "saved");
    site.run(&format!("backup delete {file}")).exits(0);
    assert_eq!(site.lab.read("node01", "ls /srv/first"), "");

    // The host gets a new system and keeps its disk with backups. The PKI folder is lost, too.
    site.write(&site.inventory(1..=1));
    site.run("deploy").exits(0);
    site.lab.read("node01", "systemctl start etcd-ha-backup; mv /var/backups/etcd /srv/disk");
    crate::broken::reset_hosts(&site);
    site.lab.read("node01", "rm -r /etc/etcd-ha.d /var/log/etcd-ha; mv /srv/disk /var/backups/etcd");
    for words in ["plan", "deploy"] {
        site.run(words).exits(4).says(&["backups exist, such as node01:/var/backups/etcd/", "nothing was changed"]);
    }

    // A bucket that does not answer may have backups, too. This machine no longer knows that the cluster has served.
    std::fs::remove_dir_all(site.path("state")).unwrap();
    site.lab.read("node01", "rm -rf /var/backups/etcd /srv/first /srv/second /srv/third");
    site.write_file("s3.env", "AWS_ACCESS_KEY_ID=lab\nAWS_SECRET_ACCESS_KEY=unused\n");
    let target = "{ to: 's3://backups/lab', endpoint: 'https://127.0.0.1:1', credentials: { file: s3.env } }";
    let sections = format!("backup: {{ schedule: never, targets: [{target}] }}\n");
    site.write(&Inventory { sections, ..site.inventory(1..=1) });
    let refused =
        site.run("deploy").exits(4).says(&["`s3://backups/lab` could not be searched", "nothing was changed"]);
    let list = refused.stderr.split('`').find_map(|part| part.strip_prefix("etcd-ha ")).unwrap();
    site.run_printed_line(list).says(&["cannot list", "s3://backups/lab"]);
    site.run("deploy --new-cluster").exits(0).is_healthy(1);
}
