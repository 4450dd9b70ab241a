//! What `git add -A` takes from the inventory's folder after commands with their default settings.

use crate::site::{Site, shell};

const SECRET_VALUE: &str = "value-that-must-stay-out-of-git";

pub fn git_takes_no_secret() {
    let site = Site::up(1).with_release();
    let git = |words: &str| shell(&site.path("repo"), &format!("git -c safe.directory='*' {words}"));
    shell(&site.path(""), "mkdir -p repo/tools elsewhere; mv lab.yaml repo");
    git("init -q .");
    let run_in = |folder: &str, words: &str| {
        let mut command = site.command(&format!("-i {} {words}", site.path("repo/lab.yaml").display()));
        let output = command.current_dir(site.path(folder)).output().unwrap();
        assert!(output.status.success(), "{words}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    run_in("repo", "deploy");
    run_in("repo", &format!("etcdctl put /a {SECRET_VALUE}"));
    for words in ["backup --dry-run", "certs export --dry-run"] {
        run_in("repo", words);
    }
    assert_eq!(shell(&site.path("repo"), "echo *").trim(), "lab.pki lab.yaml tools");

    for (folder, words) in [
        ("repo", "backup"),
        ("repo", "etcdctl put /b 1"),
        ("repo/tools", "backup --unconfirmed"),
        ("repo", "backup rewind --before-revision 3"),
        ("repo", "certs export"),
        ("repo", "certs issue --name app"),
        ("repo/tools", "certs export --name app --format pkcs12 --no-export-pass"),
    ] {
        run_in(folder, words);
    }
    git("add -A");
    assert_eq!(git("ls-files").trim(), "lab.yaml");
    let holders = shell(&site.path("repo"), &format!("grep -rl {SECRET_VALUE} .; ls lab.exports"));
    assert!(holders.contains("./lab.backups/lab-") && holders.contains("admin.pem\napp.p12"), "{holders}");

    // Earlier releases have left their backups in the working folder, which is often the inventory's.
    for (value, folder) in [("first", "repo"), ("second", "elsewhere")] {
        run_in("repo", &format!("etcdctl put /a {value}"));
        run_in(folder, "backup --to .");
        assert_eq!(run_in("elsewhere", "backup get latest /a").trim(), value);
    }
}
