//! A cause comes before its effect.

use super::*;
use etcd::api::CallError;
use etcd::identity::{ClusterId, MemberId};
use model::host::HostAccess;
use std::time::Duration;

/// Returns the kind of the cause to which the election at `time` is given.
fn find_cause_of_election(evidence: &Evidence, time: u32) -> &'static str {
    for incident in incidents::incidents(evidence) {
        if incident.symptoms.iter().any(|(_, burst)| burst.symptom == Elected && burst.span().has(time.into())) {
            let (kind, _) = incident.suspect.cause.names(evidence);
            return kind;
        }
    }
    "none"
}

#[test]
fn a_deploy_and_a_fault_right_after_it_each_get_their_own_election() {
    let misses_a = |host, time| (host, time, PeerTimeout("a".into()), 0);
    for (fault, expected) in [
        (vec![(0, 115, LateHeartbeat, 12)], "frozen-host"),
        (vec![misses_a(1, 111), misses_a(2, 113)], "frozen-host"),
        (vec![misses_a(1, 114), misses_a(2, 114)], "frozen-host"),
        (vec![(0, 108, Campaign, 0), misses_a(1, 111), misses_a(2, 113)], "slow-link"),
        (vec![(0, 115, SlowSync, 12)], "slow-disk"),
        (vec![(0, 103, Killed, 0)], "past-crash"),
        (vec![(0, 103, OomKilled, 0), (0, 103, Killed, 0)], "oom-kill"),
    ] {
        let elections = vec![(0, 101, Elected, 0), (1, 104, Elected, 0)];
        let mut evidence = hour(&[start(0, 100), start(1, 100), start(2, 100), elections, fault.clone()].concat());
        evidence.runs.push(Run { command: "deploy".into(), by: "ops".into(), span: Span(97.0, 102.5) });
        assert_eq!(find_cause_of_election(&evidence, 101), "own-run", "{fault:?}");
        assert_eq!(find_cause_of_election(&evidence, 104), expected, "{fault:?}");
    }
}

#[test]
fn a_leader_that_no_peer_has_reported_yet_gets_the_election_after_a_deploy() {
    for (what, silent_host, state, has_log, expected) in [
        ("a suspended leader", 0, PresentState::Halted, true, "frozen-host"),
        ("a leader that hangs", 0, PresentState::Silent, true, "slow"),
        ("a leader whose host is dead", 0, PresentState::Silent, false, "slow"),
        ("a suspended follower", 2, PresentState::Halted, true, "own-run"),
        ("no fault", 0, PresentState::NoKnownFault, true, "own-run"),
    ] {
        let elections = vec![(0, 101, Elected, 0), (1, 104, Elected, 0)];
        let mut evidence = hour(&[start(0, 100), start(1, 100), start(2, 100), elections].concat());
        evidence.runs.push(Run { command: "deploy".into(), by: "ops".into(), span: Span(97.0, 102.5) });
        evidence.period = Span(0.0, 108.0);
        evidence.hosts[silent_host].present_state = state;
        if has_log {
            assert_eq!(find_cause_of_election(&evidence, 101), "own-run", "{what}");
        } else {
            evidence.hosts[silent_host].bursts.clear();
            evidence.hosts[silent_host].log_begins = None;
        }
        assert_eq!(find_cause_of_election(&evidence, 104), expected, "{what}");

        evidence.ends_now = false;
        assert_eq!(find_cause_of_election(&evidence, 104), "own-run", "{what}, after the period");
    }
}

#[test]
fn a_refusal_of_the_member_or_its_host_is_no_silence() {
    let call = "status";
    for (error, host_failure, is_silent) in [
        (CallError::Tcp(String::new()), None, true),
        (CallError::Timeout { call, limit: Duration::ZERO }, None, true),
        (CallError::Broken { call, reason: String::new() }, None, true),
        (CallError::Ssh(String::new()), Some(HostAccess::Silent), true),
        (CallError::Ssh(String::new()), Some(HostAccess::Slow), true),
        (CallError::Ssh(String::new()), Some(HostAccess::NoSsh), false),
        (CallError::Ssh(String::new()), Some(HostAccess::NoRoot), false),
        (CallError::Ssh(String::new()), Some(HostAccess::Unreadable), false),
        (CallError::Ssh(String::new()), None, false),
        (CallError::Forbidden(String::new()), None, false),
        (CallError::Tls(String::new()), None, false),
        (CallError::Refused { call, message: String::new() }, None, false),
        (CallError::Stray(ClusterId::default()), None, false),
        (CallError::Misplaced(MemberId(1)), None, false),
    ] {
        let state = PresentState::after_failed_call(&error, host_failure);
        assert_eq!(state == PresentState::Silent, is_silent, "{error:?}, {host_failure:?}");
    }
}

#[test]
fn a_beginning_that_only_timeouts_tell_is_given_as_an_estimate() {
    let reports = vec![(1, 110, PeerTimeout("a".into()), 0), (2, 110, PeerTimeout("a".into()), 0)];
    for (messages, expected) in [
        (reports.clone(), "(at about 00:01:43 UTC"),
        ([reports, start(0, 130)].concat(), "(at about 00:01:43 UTC"),
        (vec![(0, 100, Killed, 0), (0, 103, Ready, 0)], "(at 00:01:40 UTC"),
    ] {
        let headline = findings(&hour(&messages), "x")[0].headline();
        assert!(headline.contains(expected), "{headline}");
    }
}

#[test]
fn an_election_moves_the_estimated_beginning_of_an_outage_by_a_few_seconds_at_most() {
    // At 00:01:50, two peers report a timeout of `a`. That alone dates the outage to 00:01:43.
    let timeouts = vec![(1, 110, PeerTimeout("a".into()), 0), (2, 110, PeerTimeout("a".into()), 0)];
    let return_of_a = start(0, 130);
    for (what, election_second, expected) in [
        ("an election after the estimate", 105, "(at about 00:01:43 UTC"),
        ("an election 2 s before the estimate", 101, "(at about 00:01:41 UTC"),
        ("an election too early to belong to the outage", 90, "(at about 00:01:43 UTC"),
    ] {
        let election = vec![(1, election_second, Elected, 0)];
        let evidence = hour(&[election, timeouts.clone(), return_of_a.clone()].concat());
        let all = findings(&evidence, "x");
        let outage = all.iter().find(|finding| finding.cause.kind() == "past-outage").expect("the outage of `a`");
        assert!(outage.headline().contains(expected), "{what}: {}", outage.headline());
    }
}

#[test]
fn no_cause_gets_an_election_from_before_its_beginning() {
    let large = |is_write| Expensive { prefix: String::new(), client: None, is_write };
    for later_messages in [
        vec![(0, 110, LateHeartbeat, 10)],
        vec![(0, 122, Lockup, 22)],
        vec![(0, 108, PeerTimeout("b".into()), 0), (2, 108, PeerTimeout("b".into()), 0)],
        vec![(0, 103, SlowSync, 3)],
        vec![(0, 130, OutOfMemory, 0)],
        vec![(0, 100, Killed, 0)],
        vec![(0, 100, Stopping, 0)],
        vec![(0, 109, Finished(Work::Defragmentation), 9)],
        vec![(0, 101, large(false), 1)],
        vec![(0, 101, large(true), 1)],
        vec![(0, 100, ClockStep, 9)],
        [without_leader(0, &[]), without_leader(1, &[]), without_leader(2, &[])].concat(),
    ] {
        let evidence = hour(&[vec![(1, 98, Elected, 0)], later_messages.clone()].concat());
        assert_eq!(find_cause_of_election(&evidence, 98), "slow", "{later_messages:?}");
    }
}

#[test]
fn a_run_gets_nothing_from_before_its_beginning() {
    for (messages, expected) in [
        (vec![], "slow"),
        (vec![(0, 104, SlowRequest, 1)], "slow"),
        (start(0, 103), "slow"),
        (vec![(0, 98, Stopping, 0)], "past-stop"),
        (vec![(0, 105, Finished(Work::Defragmentation), 9)], "defragmentation"),
    ] {
        let mut evidence = hour(&[vec![(1, 98, Elected, 0)], messages.clone()].concat());
        evidence.runs.push(Run { command: "deploy".into(), by: "ops".into(), span: Span(101.0, 110.0) });
        assert_eq!(find_cause_of_election(&evidence, 98), expected, "{messages:?}");
    }
}
