//! `upgrade` with hosts that cannot be reached, and its effect on the inventory.

use super::{Desk, UNREACHABLE, said};

#[test]
fn invalid_versions() {
    let desk = Desk::with_inventory();
    desk.write("fixed.yaml", &format!("etcd: {{ version: 3.5.37, settings: {{ debug: true }} }}\n{UNREACHABLE}"));
    desk.write("alias.yaml", &format!("etcd: {{ version: &v 3.5.37, settings: {{ auth-token: *v }} }}\n{UNREACHABLE}"));
    let usage = "\n\nFor more information, try '--help'.\n";
    for (line, want) in [
        (
            "upgrade 3.5.1 -i prod.yaml",
            format!(
                "error: invalid value '3.5.1' for '[VERSION]': etcd 3.5.1 must not be run: 3.5.0 to 3.5.2 can corrupt \
                 data when a member is killed under load; use 3.5.37{usage}"
            ),
        ),
        (
            "upgrade 3.6 -i prod.yaml",
            format!(
                "error: invalid value '3.6' for '[VERSION]': name a patch release: 3.6.18 is the newest known{usage}"
            ),
        ),
        (
            "deploy --via 3.6.18 -i prod.yaml",
            "error: etcd 3.6.18 is no intermediate version on the way to 3.6.18\n\nhint: an intermediate version is a release of an earlier minor \
             version\n"
                .to_owned(),
        ),
        (
            "upgrade 3.6.18 --via 3.5.32 --via 3.5.37 -i prod.yaml",
            "error: etcd 3.5.32 and 3.5.37 are intermediate releases of the same minor version\n\nhint: one patch release of each \
             minor version is enough\n"
                .to_owned(),
        ),
        (
            "upgrade 3.6.18 -i fixed.yaml",
            "error: inventory `fixed.yaml` has 1 problem

  × etcd 3.6.18 has no option `debug`; it exists in 3.4 only
   ╭─[fixed.yaml:1:38]
 1 │ etcd: { version: 3.6.18, settings: { debug: true } }
   ·                                      ─────┬─────
   ·                                           ╰── here
 2 │ cluster: prod
   ╰────
  help: use `log-level`
"
            .to_owned(),
        ),
        (
            "upgrade 3.6.18 -i alias.yaml",
            "error: cannot write the version into `alias.yaml`: it has no `etcd.version` that can be replaced\n\nhint: write `version: 3.6.18` below `etcd:` by hand, \
             then `etcd-ha deploy`\n"
                .to_owned(),
        ),
    ] {
        assert_eq!(desk.run(line), said(2, "", &want), "{line}");
    }
    assert_eq!(desk.names(), ["alias.yaml", "fixed.yaml", "prod.yaml"]);
}

#[test]
fn failed_upgrade_keeps_the_inventory() {
    for line in ["upgrade 3.6.18 -i prod.yaml", "upgrade 3.6.18 --dry-run -i prod.yaml"] {
        let desk = Desk::with_inventory();
        let ended = desk.run(line);
        assert_eq!((ended.status, ended.stdout.as_str()), (1, ""), "{line}");
        assert!(ended.stderr.contains("\nerror: prod: stopped at `Check the hosts`; "), "{}", ended.stderr);
        assert_eq!(std::fs::read_to_string(desk.path("prod.yaml")).unwrap(), UNREACHABLE, "{line}");
    }
}

/// A playbook can succeed without upgrading anything.
#[test]
fn writes_the_version_only_if_all_members_run_it() {
    let desk = Desk::with_inventory();
    desk.write("mine.yaml", "name: mine\nplays:\n  - name: Here\n    hosts: controller\n    tasks: [fetch_release]\n");
    let ended = desk.run("upgrade 3.5.32 --playbook mine.yaml -i prod.yaml");
    assert_eq!(ended.status, 1, "{}", ended.stderr);
    assert!(
        ended.stderr.contains("\n  not all members are healthy and run etcd 3.5.32, so it is not in `prod.yaml`\n"),
        "{}",
        ended.stderr
    );
    assert_eq!(std::fs::read_to_string(desk.path("prod.yaml")).unwrap(), UNREACHABLE);
}
