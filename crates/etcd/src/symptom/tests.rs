use super::Symptom::*;
use super::*;

#[test]
fn messages_of_all_versions_pass_the_filter_and_are_read() {
    let expensive = |client: Option<&str>, is_write| Expensive {
        is_write,
        prefix: "/a/".to_owned(),
        client: client.map(str::to_owned),
    };
    let peer = || "b4".to_owned();
    for (program, text, symptom, seconds) in [
        ("etcd", r#"{"msg":"slow fdatasync","took":"1m2.5s"}"#, SlowSync, 62.5),
        ("etcd", "2026-11-26 02:53:25.997157 W | wal: sync duration of 1.5s, expected less than 1s", SlowSync, 1.5),
        (
            "etcd",
            "failed to send out heartbeat on time (exceeded the 100ms timeout for 500ms, to b4)",
            LateHeartbeat,
            0.5,
        ),
        (
            "etcd",
            r#"{"msg":"waiting for ReadIndex response took too long, retrying","retry-timeout":"500ms"}"#,
            SlowRequest,
            0.5,
        ),
        (
            "etcd",
            r#"{"msg":"request stats","time spent":"2s","remote":"[fd00::1]:5","response type":"/etcdserverpb.KV/Range","response count":9000,"request content":"key:\"/a/\" range_end:\"/a0\" "}"#,
            expensive(Some("fd00::1"), false),
            2.0,
        ),
        (
            "etcd",
            r#"{"msg":"request stats","time spent":"2s","response type":"/etcdserverpb.Maintenance/HashKV"}"#,
            Finished(Work::Hash),
            2.0,
        ),
        (
            "etcd",
            r#"{"msg":"apply request took too long","took":"1s","prefix":"","request":"put:<key:\"/a/b\" value_size:900000 >","response":"size:4"}"#,
            expensive(None, true),
            1.0,
        ),
        (
            "etcd",
            r#"read-only range request "key:\"/a/\" range_end:\"/a0\" " with result "range_response_count:7 size:9000000" took too long (3s) to execute"#,
            expensive(None, false),
            3.0,
        ),
        (
            "etcd",
            r#"request "put:<key:\"slow fdatasync\" value_size:1 >" with result "size:4" took too long (3s) to execute"#,
            SlowApply,
            3.0,
        ),
        ("etcd", r#"{"msg":"defragmented","took":"4s"}"#, Finished(Work::Defragmentation), 4.0),
        (
            "etcd",
            r#"{"msg":"successfully sent database snapshot to client","took":"3 seconds ago"}"#,
            Finished(Work::Snapshot),
            0.0,
        ),
        ("etcd", "finished scheduled compaction at 9 (took 2s)", Finished(Work::Compaction), 2.0),
        ("etcd", "health check for peer b4 could not connect: dial tcp: i/o timeout", PeerTimeout(peer()), 0.0),
        ("etcd", "failed to reach the peerURL(http://a) of member b4 (connection refused)", PeerRefused(peer()), 0.0),
        ("etcd", "the clock difference against peer b4 is too high [9s > 1s]", Drift(peer()), 9.0),
        (
            "docker",
            r#"{"msg":"prober found high clock drift","remote-peer-id":"b4","clock-drift":"9s","rtt":"700µs"}"#,
            Drift(peer()),
            9.0,
        ),
        ("etcd", "raft2026/11/26 03:22:23 INFO: b4 became leader at term 2", Elected, 0.0),
        ("systemd", "etcd.service: Failed with result 'oom-kill'.", OomKilled, 0.0),
        ("systemd", "etcd.service: Main process exited, code=exited, status=2/INVALIDARGUMENT", Crashed, 0.0),
        ("kernel", "Memory cgroup out of memory: Killed process 7 (etcd) total-vm:1kB", OomKilled, 0.0),
        ("kernel", "Out of memory: Killed process 7 (java) total-vm:1kB", OutOfMemory, 0.0),
        ("kernel", "watchdog: BUG: soft lockup - CPU#1 stuck for 26s! [etcd:7]", Lockup, 26.0),
        ("kernel", "INFO: task etcd:7 blocked for more than 120 seconds.", Blocked, 120.0),
        ("etcd", r#"{"msg":"data-dir used by this member must be removed"}"#, Removed, 0.0),
        ("chronyd", "System clock was stepped by -7.5 seconds", ClockStep, 7.5),
    ] {
        assert!(WORDS.iter().any(|words| format!("1.0 {program}[1]: {text}").contains(words)), "{text}");
        assert_eq!(
            Event::read(program, text).map(|event| (event.symptom, event.seconds)),
            Some((symptom, seconds)),
            "{text}"
        );
    }
}

#[test]
fn messages_that_only_look_like_symptoms_are_none() {
    for (program, text) in [
        ("etcd", r#"{"msg":"prober found high clock drift","remote-peer-id":"b4","clock-drift":"2s","rtt":"1s"}"#),
        ("etcd", r#"{"msg":"prober detected unhealthy status","remote-peer-id":"b4","error":"x509: expired"}"#),
        (
            "etcd",
            r#"{"msg":"request stats","time spent":"2ms","response type":"/etcdserverpb.KV/Put","request content":""}"#,
        ),
        (
            "etcd",
            r#"{"msg":"request stats","time spent":"20s","response type":"/etcdserverpb.KV/Compact","request content":""}"#,
        ),
        ("etcd", r#"{"msg":"failed to apply request","request":"key:\"slow fdatasync\""}"#),
        ("kernel", "Memory cgroup out of memory: Killed process 7 (java) total-vm:1kB"),
    ] {
        assert_eq!(Event::read(program, text), None, "{text}");
    }
}

#[test]
fn a_prefix_lacks_the_end_of_the_name() {
    for (request, expected) in [
        (r#"key:"/registry/pods" range_end:"/registry/podt""#, "/registry/pods"),
        (r#"key:"/registry/secrets/shop/a/token\000" range_end:"/registry/secrets0""#, "/registry/secrets/shop/"),
        (r#"key:"session/0123456789""#, "session/"),
        (r#"key:"token-0123456789""#, "token-01"),
        (r#"key:"a\"\033[2J/b\\" limit:1"#, r#"a\"\033[2J/"#),
        (r#"key:"\000" range_end:"\000""#, ""),
    ] {
        assert_eq!(prefix(request), expected);
    }
}
