use super::*;
use etcd::version::{all_series, supported};
use proptest::prelude::*;

fn version(text: &str) -> Version {
    text.parse().unwrap()
}

/// Members from their versions, such as `3.5.16 3.5.16?`. A question mark means that the member does not answer.
fn members(text: &str) -> Vec<Runs> {
    let member = |word: &str| Runs { version: version(word.trim_end_matches('?')), answers: !word.ends_with('?') };
    text.split_whitespace().map(member).collect()
}

fn said(from: &str, to: &str, via: &str, one_pass: Option<OnePass>) -> String {
    words(from, to, &Choice { via: via.split_whitespace().map(version).collect(), one_pass, ..Choice::default() })
}

fn words(from: &str, to: &str, choice: &Choice) -> String {
    match route(&members(from), &version(to), choice) {
        Ok(Route { passes, warnings }) => {
            let passes: Vec<String> = passes.iter().map(ToString::to_string).collect();
            [vec![passes.join(" ")], warnings].concat().join("; ")
        }
        Err(ValueProblem { message, help }) => format!("refused: {message}; {}", help.unwrap()),
    }
}

#[test]
fn routes() {
    let advised = |from: &str| format!("; etcd advises 3.5.32 or later before 3.6; the members go there from {from}");
    let undone = |highest: &str, desired: &str| {
        format!(
            "{desired}; an upgrade to etcd {highest} was interrupted, and the inventory has {desired}: all members go back to it; \
             `etcd-ha upgrade {highest}` goes on instead"
        )
    };
    for (what, from, to, want) in [
        ("nothing runs", "", "3.6.18", "3.6.18".to_owned()),
        ("nothing to do", "3.5.16 3.5.16 3.5.16", "3.5.16", "3.5.16".into()),
        ("a patch up", "3.5.16 3.5.16", "3.5.37", "3.5.37".into()),
        (
            "a patch down",
            "3.5.37 3.5.37",
            "3.5.16",
            "refused: the members run etcd 3.5.37, and the inventory has the earlier 3.5.16; if this is an older copy of the \
             inventory, get the current one; else set `etcd.version` to 3.5.37, or go down with `--allow-downgrade`"
                .into(),
        ),
        ("an interrupted patch upgrade is undone", "3.5.37 3.5.16 3.5.16", "3.5.16", undone("3.5.37", "3.5.16")),
        ("one minor up", "3.4.23 3.4.23", "3.5.16", "3.5.16".into()),
        ("two minors up", "3.4.23 3.4.23", "3.6.18", "3.5.37 3.6.18".into()),
        ("three minors up", "3.4.23", "3.7.5", "3.5.37 3.6.18 3.7.5".into()),
        ("below the least patch", "3.5.16", "3.6.18", "3.5.37 3.6.18".into()),
        ("below the advised patch", "3.5.28", "3.6.18", "3.5.37 3.6.18".into()),
        ("with the advised patch", "3.5.32", "3.6.18", "3.6.18".into()),
        ("with a patch that is newer than the table", "3.5.40", "3.6.18", "3.6.18".into()),
        ("3.6 below the least patch", "3.6.10", "3.7.5", "3.6.18 3.7.5".into()),
        ("3.6 with the least patch", "3.6.11", "3.7.5", "3.7.5".into()),
        ("both", "3.5.16", "3.7.5", "3.5.37 3.6.18 3.7.5".into()),
        ("an upgrade that was interrupted", "3.5.16 3.4.23 3.4.23", "3.5.16", "3.5.16".into()),
        ("a first pass that was interrupted", "3.5.37 3.4.23 3.4.23", "3.6.18", "3.5.37 3.6.18".into()),
        ("a first pass with an unknown patch, interrupted", "3.5.40 3.4.23", "3.6.18", "3.5.40 3.6.18".into()),
        ("the first pass within a minor, interrupted", "3.5.37 3.5.16 3.5.16", "3.6.18", "3.5.37 3.6.18".into()),
        ("a second pass that was interrupted", "3.6.18 3.5.37 3.5.37", "3.6.18", "3.6.18".into()),
        ("a second pass from an older patch, interrupted", "3.6.18 3.5.28", "3.6.18", format!("3.6.18{}", advised("3.5.28"))),
        ("one is down and ran another", "3.5.37 3.5.37 3.5.16?", "3.6.18", "3.5.37 3.6.18".into()),
        ("all are down", "3.4.23? 3.4.23?", "3.6.18", "3.5.37 3.6.18".into()),
        ("an interrupted upgrade is undone", "3.5.16 3.4.23 3.4.23", "3.4.23", undone("3.5.16", "3.4.23")),
        (
            "the same, but only a member that does not answer runs the lower version",
            "3.5.16 3.5.16 3.4.23?",
            "3.4.23",
            "refused: the members run etcd 3.5.16; going down to 3.4.23 is not possible by exchanging the binary; set \
             `etcd.version` to 3.5.16 or a later patch of it; etcd does not start below its cluster's version, so the only \
             way back is a new cluster from a snapshot"
                .into(),
        ),
        (
            "down",
            "3.6.18 3.6.18",
            "3.5.37",
            "refused: the members run etcd 3.6.18; going down to 3.5.37 requires a downgrade of the whole cluster; set \
             `etcd.version` to 3.6.18 or a later patch of it; or add `--allow-downgrade`: the data stays, and \
             features of the later version are lost"
                .into(),
        ),
        (
            "from a patch that must not run beside 3.6",
            "3.6.18 3.5.16",
            "3.6.18",
            "refused: members run etcd 3.5.16 beside 3.6.18, and 3.6 requires that all of them run 3.5.26 first; deploy 3.5.37 \
             first: while one member runs 3.5, all can go back to it"
                .into(),
        ),
        (
            "versions that cannot form a cluster",
            "3.4.23 3.6.18?",
            "3.6.18",
            "refused: the members run etcd 3.4.23 and 3.6.18, which do not form one cluster; bring them to one version by \
             hand first"
                .into(),
        ),
    ] {
        assert_eq!(said(from, to, "", None), want, "{what}");
    }
}

#[test]
fn downgrades_with_consent() {
    let choice = Choice { downgrade: true, ..Choice::default() };
    for (what, from, to, want) in [
        ("a patch down", "3.5.37 3.5.37", "3.5.16", "3.5.16"),
        ("down", "3.6.18 3.6.18", "3.5.37", "3.5.37"),
        ("down from 3.7", "3.7.5 3.7.5", "3.6.18", "3.6.18"),
        ("under way", "3.6.18 3.5.37", "3.5.37", "3.5.37"),
        ("nothing goes down", "3.5.37 3.5.37", "3.6.18", "3.6.18"),
        (
            "two minors down",
            "3.7.5 3.7.5",
            "3.5.37",
            "refused: the members run etcd 3.7.5; 3.5.37 is more than one minor version down; set `etcd.version` to 3.7.5 \
             or a later patch of it; deploy 3.6.18 first, with `--allow-downgrade`: etcd goes down one minor version at a time",
        ),
        (
            "3.5 has no downgrade procedure",
            "3.5.37 3.5.37",
            "3.4.45",
            "refused: the members run etcd 3.5.37; going down to 3.4.45 is not possible by exchanging the binary; set \
             `etcd.version` to 3.5.37 or a later patch of it; etcd does not start below its cluster's version, so the only \
             way back is a new cluster from a snapshot",
        ),
    ] {
        assert_eq!(words(from, to, &choice), want, "{what}");
    }
}

#[test]
fn stopovers_that_the_user_chooses() {
    let advised = |from: &str| format!("; etcd advises 3.5.32 or later before 3.6; the members go there from {from}");
    let no = |stop: &str| {
        format!(
            "refused: etcd {stop} is no intermediate version on the way to 3.6; choose 3.5.26 or later; etcd advises 3.5.32 or later"
        )
    };
    for (from, to, via, want) in [
        ("3.4.23", "3.6.18", "3.5.32", "3.5.32 3.6.18".to_owned()),
        ("3.4.23", "3.7.5", "3.6.12 3.5.32", "3.5.32 3.6.12 3.7.5".into()),
        ("3.4.23", "3.6.18", "3.5.30", format!("3.5.30 3.6.18{}", advised("3.5.30"))),
        ("3.5.16", "3.6.18", "3.5.30", format!("3.5.30 3.6.18{}", advised("3.5.30"))),
        ("3.4.23", "3.6.18", "3.5.16", no("3.5.16")),
        ("3.5.16", "3.6.18", "3.5.25", no("3.5.25")),
        // Stopovers that the members have passed already are ignored, since the same command may be run again.
        ("3.5.37", "3.6.18", "3.5.32", "3.6.18".into()),
        ("3.5.30", "3.6.18", "3.5.30", format!("3.6.18{}", advised("3.5.30"))),
        ("3.6.18", "3.6.18", "3.5.32", "3.6.18".into()),
    ] {
        assert_eq!(said(from, to, via, None), want, "{from} to {to} via {via}");
    }
    for (via, to, want) in [
        ("3.5.37", "3.6.18", None),
        ("3.6.18 3.5.37", "3.7.5", None),
        ("3.6.11", "3.6.18", Some("etcd 3.6.11 is no intermediate version on the way to 3.6.18")),
        ("3.7.0", "3.6.18", Some("etcd 3.7.0 is no intermediate version on the way to 3.6.18")),
        ("3.5.30 3.5.37", "3.6.18", Some("etcd 3.5.30 and 3.5.37 are intermediate releases of the same minor version")),
    ] {
        let via: Vec<Version> = via.split_whitespace().map(version).collect();
        let found = check_stopovers(&via, &version(to)).err().map(|finding| finding.message);
        assert_eq!(found.as_deref(), want, "{via:?} to {to}");
    }
}

#[test]
fn one_pass_only() {
    for (from, to, why, want) in [
        ("3.5.16", "3.5.37", OnePass::Asked, "3.5.37".to_owned()),
        (
            "3.4.23",
            "3.6.18",
            OnePass::Asked,
            "refused: the upgrade from etcd 3.4.23 to 3.6.18 takes more than one pass, with 3.5.37 in between; deploy 3.5.37 first, or \
             leave `--one-pass` out"
                .into(),
        ),
        (
            "3.5.16",
            "3.6.18",
            OnePass::FixedRelease("release.archive"),
            "refused: the upgrade from etcd 3.5.16 to 3.6.18 takes more than one pass, with 3.5.37 in between; deploy 3.5.37 first: \
             `release.archive` has the binaries of one version, and a mirror (`release.url`) has all"
                .into(),
        ),
        (
            "3.5.28",
            "3.6.18",
            OnePass::Asked,
            "3.6.18; etcd advises 3.5.32 or later before 3.6; the members go there from 3.5.28".into(),
        ),
    ] {
        assert_eq!(said(from, to, "", Some(why)), want, "{from} to {to}");
    }
}

#[test]
fn the_last_check_before_a_restart() {
    for (from, to, answering, want) in [
        ("3.5.16", "3.5.30", "3.5.16", None),
        ("3.5.30", "3.5.16", "3.5.30", None),
        ("3.4.23", "3.5.16", "3.4.23", None),
        ("3.5.26", "3.6.18", "3.5.26", None),
        (
            "3.5.25",
            "3.6.18",
            "3.5.25",
            Some("its member runs etcd 3.5.25; before 3.6.18 it has to run 3.5.26 or later; deploy 3.5.37 first"),
        ),
        (
            "3.4.23",
            "3.6.18",
            "3.4.23",
            Some(
                "its member runs etcd 3.4.23; 3.6.18 is more than one minor version away; deploy 3.5.37 first: etcd upgrades one minor version at a time",
            ),
        ),
        ("3.5.16", "3.4.23", "3.5.16 3.4.23", None),
        (
            "3.5.16",
            "3.4.23",
            "3.5.16",
            Some(
                "its member runs etcd 3.5.16; going down to 3.4.23 is not possible by exchanging the binary; set `etcd.version` to 3.5.16 or a later patch of it; etcd does not start below its cluster's version, so the only way back is a new cluster from a snapshot",
            ),
        ),
    ] {
        let answering: Vec<Version> = answering.split_whitespace().map(version).collect();
        let found = unreachable(&version(from), &version(to), &answering, false);
        let found = found.map(|finding| format!("{}; {}", finding.message, finding.help.unwrap()));
        assert_eq!(found.as_deref(), want, "{from} to {to}");
    }
}

fn any_version() -> impl Strategy<Value = Version> {
    let version = (4u64..=7, 0u64..=45).prop_map(|(minor, patch)| Version::new(3, minor, patch));
    version.prop_filter("it can be run", |version| supported(version).is_ok())
}

fn any_members() -> impl Strategy<Value = Vec<Runs>> {
    let member = |version: BoxedStrategy<Version>| {
        (version, prop::bool::weighted(0.8)).prop_map(|(version, answers)| Runs { version, answers })
    };
    prop_oneof![
        prop::collection::vec(member(any_version().boxed()), 0..5),
        // An upgrade that was interrupted: two versions at most.
        (any_version(), any_version()).prop_flat_map(move |(one, other)| {
            prop::collection::vec(member(prop::sample::select(vec![one, other]).boxed()), 1..5)
        }),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    /// The last check before a restart allows every pass of an upgrade path for each member, and the path ends at the
    /// desired version.
    #[test]
    fn every_planned_pass_is_allowed(
        members in any_members(),
        desired in any_version(),
        via in prop::collection::vec(any_version(), 0..3),
        one_pass in prop::bool::ANY,
        downgrade in prop::bool::ANY,
    ) {
        prop_assume!(check_stopovers(&via, &desired).is_ok());
        let choice = Choice { via, one_pass: one_pass.then_some(OnePass::Asked), downgrade, ..Choice::default() };
        let Ok(Route { passes, .. }) = route(&members, &desired, &choice) else { return Ok(()) };
        prop_assert_eq!(passes.last(), Some(&desired));
        prop_assert!(passes.len() == 1 || !one_pass);
        let mut now = members;
        for pass in passes {
            let answering: Vec<Version> =
                now.iter().filter(|member| member.answers).map(|member| member.version.clone()).collect();
            for member in &mut now {
                let refused = unreachable(&member.version, &pass, &answering, downgrade);
                prop_assert!(refused.is_none(), "{} to {pass}: {refused:?}", member.version);
                *member = Runs { version: pass.clone(), answers: true };
            }
        }
    }

    /// A cluster with one version can always reach a higher one.
    #[test]
    fn upgrades_are_always_possible(from in any_version(), to in any_version(), count in 1usize..4) {
        let members = vec![Runs { version: from.clone(), answers: true }; count];
        let found = route(&members, &to, &Choice::default());
        prop_assert_eq!(found.is_ok(), to >= from, "{:?}", found);
        let passes = found.map_or(0, |route| route.passes.len());
        prop_assert!(passes <= all_series().len(), "{passes} passes");
    }
}
