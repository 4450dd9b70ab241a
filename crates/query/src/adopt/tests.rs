//! Layouts that others use, from their processes to the inventory.

use super::assessment::risks;
use super::differences::{Takeover, changes_addresses, describe_differences};
use super::inventory_text::{Given, inventory_text, key};
use super::member::{FILE_OPTIONS, Member};
use super::process::{File, Survey};
use super::version_for;
use etcd::api::Listed;
use etcd::identity::{ClusterId, MemberId};
use model::desired::addresses::peer_url;
use model::desired::config::{environment, found_environment, option_changes};
use model::host::HostFacts;
use model::inventory::{ClientCertificates, Host, PeerScheme};
use operations::files::parse_inventory;
use semver::Version;
use std::path::Path;

/// A member on 192.0.2.1 with these flags and these further lines of the survey.
fn member(flags: &str, lines: &str) -> Member {
    let arguments = data_encoding::BASE64.encode(format!("etcd {flags} ").replace(' ', "\0").as_bytes());
    let usual =
        "started-pid 7\ngroup /system.slice/etcd.service\nunit MainPID=7\ndata /data/etcd\nwal /data/etcd/member/wal";
    let process =
        Survey::read(&format!("member \nstarted-arguments {arguments}\n{usual}\n{lines}")).processes.remove(0);
    let mut member = Member::new("192.0.2.1", process).unwrap();
    for option in FILE_OPTIONS {
        let file = member.options.get(option).map(|path| File { path: path.clone(), certificates: path.clone() });
        member.process.files.extend(file.map(|file| (option.to_owned(), file)));
    }
    let peer = member.options.get("initial-advertise-peer-urls").map_or("http://localhost:2380", String::as_str);
    let (name, peer_urls) = (member.name().to_owned(), vec![peer.to_owned()]);
    Member {
        listed: Some(Listed { id: MemberId(1), name, peer_urls, client_urls: Vec::new(), learner: false }),
        ..member
    }
}

fn host(member: &Member) -> Host {
    hosts(std::slice::from_ref(member)).remove(0)
}

fn hosts(members: &[Member]) -> Vec<Host> {
    let (keys, version) = ([key("cluster", "prod")].into(), Version::new(3, 5, 16));
    let given = Given {
        keys: &keys,
        cluster_id: ClusterId(0x1e5),
        version: &version,
        ca: Some("/ssl/found.pem"),
        enables_v2: false,
    };
    let text = inventory_text(members, &given);
    parse_inventory(Path::new("prod.yaml"), &text).unwrap_or_else(|error| panic!("{error:?}\n{text}")).hosts
}

/// The value of an option after the takeover.
fn after(host: &Host, option: &str) -> Option<String> {
    let new = environment(host, &HostFacts::default(), &Version::new(3, 5, 16), "prod", ClusterId(1));
    option_changes(&found_environment(host, &[].into(), ""), &new).into_iter().find(|change| change.name == option)?.new
}

#[test]
fn a_member_without_options_stays_on_its_own_host() {
    let host = host(&member("--name=a", ""));
    assert_eq!((host.address.as_str(), host.ssh.ssh_address.as_deref()), ("localhost", Some("192.0.2.1")));
    assert_eq!(host.adopted.unwrap().cluster_id, ClusterId(0x1e5));
    assert_eq!(after(&host, "listen-client-urls").unwrap(), "http://127.0.0.1:2379");
    assert_eq!(after(&host, "listen-peer-urls").unwrap(), "http://127.0.0.1:2380");
    assert_eq!(peer_url(&host), "http://localhost:2380");
}

#[test]
fn a_peer_port_is_not_opened_with_the_client_port() {
    let host =
        host(&member("--listen-client-urls http://0.0.0.0:4001 --advertise-client-urls http://0.0.0.0:4001", ""));
    assert_eq!(after(&host, "listen-client-urls").unwrap(), "http://0.0.0.0:4001");
    assert_eq!(after(&host, "advertise-client-urls").unwrap(), "http://192.0.2.1:4001");
    assert_eq!(after(&host, "listen-peer-urls").unwrap(), "http://127.0.0.1:2380");
}

#[test]
fn tls_for_clients_without_their_certificates_and_peers_on_another_network() {
    let flags = "--listen-client-urls https://192.0.2.1:2379 --advertise-client-urls https://db.example:2379 --cert-file /ssl/c \
                 --key-file /ssl/k --peer-auto-tls --listen-peer-urls https://10.0.0.1:7001 --initial-advertise-peer-urls https://10.0.0.1:7001";
    let host = host(&member(flags, ""));
    assert_eq!((host.tls.peers, host.tls.client_certificates), (PeerScheme::Auto, ClientCertificates::Ignore));
    assert_eq!(host.tls.files.as_ref().unwrap().ca, "/ssl/found.pem");
    assert_eq!((after(&host, "trusted-ca-file"), after(&host, "peer-auto-tls")), (None, Some("true".into())));
    assert_eq!(after(&host, "listen-client-urls").unwrap(), "https://192.0.2.1:2379,https://127.0.0.1:2379");
    assert_eq!(after(&host, "listen-peer-urls").unwrap(), "https://10.0.0.1:7001");
}

#[test]
fn a_log_folder_is_only_taken_over_if_nothing_else_is_beside_it() {
    let own = host(&member("", "wal /k8s/wal\nbeside-wal /k8s/wal\nbeside-wal /k8s/lost+found"));
    assert_eq!((own.paths.wal.as_deref(), own.adopted.unwrap().read_only), (Some("/k8s"), false));
    let side_by_side = host(&member("", "data /k8s/data\nwal /k8s/wal\nbeside-wal /k8s/wal\nbeside-wal /k8s/data"));
    assert_eq!((side_by_side.paths.wal.as_deref(), side_by_side.adopted.unwrap().read_only), (Some("/k8s"), false));
    for (lines, wal) in [("wal /k8s/wal\nbeside-wal /k8s/postgres", "/k8s/wal"), ("wal /ssd/log", "/ssd/log")] {
        let shared = host(&member("", lines));
        assert_eq!((model::host::HostLayout::of(&shared).wal.as_str(), shared.adopted.unwrap().read_only), (wal, true));
    }
}

#[test]
fn every_option_is_kept_or_dropped_with_a_reason() {
    let flags = "--max-wals 9 --proxy off --initial-cluster-state new --log-outputs /var/log/etcd.log --fancy 1 --force-new-cluster \
                 --listen-client-urls http://192.0.2.1:2379 --listen-peer-urls http://192.0.2.1:2380 --cors http://a#b:c";
    let member = member(flags, "");
    let dropped = member.settings(&Version::new(3, 5, 16)).dropped;
    let names: Vec<&str> = dropped.iter().map(|(name, _)| name.as_str()).collect();
    assert_eq!(names, ["fancy", "force-new-cluster", "initial-cluster-state", "log-outputs", "proxy"]);
    assert!(dropped.iter().all(|(_, reason)| !reason.is_empty()), "{dropped:?}");
    assert_eq!(
        host(&member).settings,
        [("cors".into(), "http://a#b:c".into()), ("max-wals".into(), "9".into())].into()
    );
    let risks = risks(&[member], &Version::new(3, 5, 1), None, Some(false), time::OffsetDateTime::now_utc()).join("\n");
    for words in ["clients need no TLS", "peers use no TLS", "`force-new-cluster` is set", "etcd 3.5.1 must not be run"]
    {
        assert!(risks.contains(words), "{words}: {risks}");
    }
}

#[test]
fn a_node_that_was_reached_at_a_shared_address_is_a_risk() {
    let pod = |address: &str, ssh: &str| {
        let flags = format!(
            "--advertise-client-urls https://{address}:2379 --listen-client-urls https://{address}:2379 --trusted-ca-file /pki/etcd/ca.crt"
        );
        Member { ssh: ssh.to_owned(), ..member(&flags, "group /kubepods/burstable/pod1/2") }
    };
    for (logins, is_risk) in [
        (["192.0.2.100", "192.0.2.2"], true),
        (["192.0.2.1", "192.0.2.2"], false),
        (["198.51.100.1", "198.51.100.2"], false),
    ] {
        let members = [pod("192.0.2.1", logins[0]), pod("192.0.2.2", logins[1])];
        let risks = risks(&members, &Version::new(3, 6, 14), None, None, time::OffsetDateTime::now_utc());
        assert_eq!(risks.iter().any(|risk| risk.contains("kube-vip")), is_risk, "{logins:?}: {risks:?}");
    }
}

#[test]
fn open_access_is_certain_only_if_authentication_is_known_to_be_off() {
    let open_access = "clients need no TLS: anyone who can reach the port can read and write all keys";
    for (has_auth, expected) in [
        (Some(false), open_access.to_owned()),
        (None, format!("{open_access}, unless etcd's authentication is on")),
        (Some(true), "clients need no TLS, so passwords and data can be read on the network".to_owned()),
    ] {
        let members = [member("--listen-client-urls http://192.0.2.1:2379", "")];
        let risks = risks(&members, &Version::new(3, 6, 14), None, has_auth, time::OffsetDateTime::now_utc());
        assert_eq!(risks[0], expected);
    }
}

#[test]
fn the_tuning_of_a_unit_is_kept_and_its_hooks_are_named() {
    let unit = "[Unit]\nAfter=network.target\n[Service]\nExecStart=/bin/etcd \\\n  --name=a\nExecStartPost=/bin/hook secret\nNice=-10\n\
                LimitNOFILE=40000\nMemoryDenyWriteExecute=no\n# CPUQuota=1%\n";
    let encode = |text: &str| data_encoding::BASE64.encode(text.as_bytes());
    let member = member("", &format!("unit-text {}\nstarted-variables {}", encode(unit), encode("GOMAXPROCS=4\n")));
    assert_eq!(host(&member).unit, ["Nice=-10", "Environment=GOMAXPROCS=4"]);
    assert_eq!(member.unit_lines().dropped, [("ExecStartPost=".into(), "etcd-ha's unit lacks that".into())]);
}

#[test]
fn the_inventory_names_no_version_that_a_takeover_cannot_install() {
    let version =
        |runs: &str, read_only| version_for(&runs.parse().unwrap(), read_only).ok().map(|version| version.to_string());
    assert_eq!(version("3.4.13", false).unwrap(), "3.4.13");
    assert_eq!(version("3.3.11", false).unwrap(), etcd::version::oldest().to_string());
    assert_eq!(version("3.3.11", true).unwrap(), "3.3.11");
    assert_eq!(version("3.1.18", false).unwrap(), "3.1.18");
    assert!(version("3.5.1", false).unwrap().starts_with("3.5.3"));
    assert_eq!(version("3.0.17", false), None);
}

#[test]
fn before_3_4_a_ca_alone_asks_for_no_certificate() {
    let flags = "--listen-client-urls https://192.0.2.1:2379 --cert-file /c --key-file /k --trusted-ca-file /ca";
    for (more, minor, want) in [
        ("", 3, ClientCertificates::Ignore),
        ("", 4, ClientCertificates::Require),
        (" --client-cert-auth", 3, ClientCertificates::Identify),
    ] {
        let tls = member(&format!("{flags}{more}"), "").running(&Version::new(3, minor, 0)).tls(None);
        assert_eq!((tls.client_certificates, tls.files.unwrap().ca.as_str()), (want, "/ca"), "3.{minor}{more}");
    }
}

#[test]
fn no_port_is_opened_wider_than_it_was() {
    for (clients, peers) in
        [("0.0.0.0", "192.0.2.1"), ("127.0.0.1", "192.0.2.1"), ("127.0.0.1", "127.0.0.1"), ("0.0.0.0", "0.0.0.0")]
    {
        let (clients, peers) = (format!("http://{clients}:2379"), format!("http://{peers}:2380"));
        let advertised =
            "--advertise-client-urls http://192.0.2.1:2379 --initial-advertise-peer-urls http://192.0.2.1:2380";
        let host =
            host(&member(&format!("--listen-client-urls {clients} --listen-peer-urls {peers} {advertised}"), ""));
        assert_eq!(
            ["listen-client-urls", "listen-peer-urls"].map(|option| after(&host, option).unwrap()),
            [clients, peers]
        );
    }
}

#[test]
fn members_may_serve_only_the_clients_on_their_own_hosts() {
    let members = ["192.0.2.1", "192.0.2.2", "192.0.2.3"].map(|address| {
        let flags = format!("--name m{address} --listen-peer-urls http://{address}:2380 --initial-advertise-peer-urls http://{address}:2380");
        Member { ssh: address.to_owned(), ..member(&flags, "") }
    });
    let host = hosts(&members).remove(0);
    assert_eq!(after(&host, "listen-client-urls").unwrap(), "http://127.0.0.1:2379");
    assert_eq!(after(&host, "advertise-client-urls").unwrap(), "http://localhost:2379");
    assert_eq!(after(&host, "listen-peer-urls").unwrap(), "http://192.0.2.1:2380");
}

#[test]
fn the_order_and_the_conditions_of_a_unit_are_named() {
    let unit = "[Unit]\nDescription=etcd\nAfter=network.target\nBefore=patroni.service\nRequiresMountsFor=/data\n[Install]\nWantedBy=multi-user.target\n";
    let member = member("--name=a", &format!("unit-text {}", data_encoding::BASE64.encode(unit.as_bytes())));
    let dropped: Vec<String> = member.unit_lines().dropped.into_iter().map(|(line, _)| line).collect();
    assert_eq!(dropped, ["Before=patroni.service", "RequiresMountsFor=/data"]);
}

#[test]
fn peers_still_reach_a_member_that_has_only_local_clients() {
    let host =
        host(&member("--listen-peer-urls http://0.0.0.0:2380 --initial-advertise-peer-urls http://192.0.2.1:2380", ""));
    assert_eq!(after(&host, "listen-peer-urls").unwrap(), "http://192.0.2.1:2380");
}

#[test]
fn a_log_stays_in_its_file_only_if_nothing_else_uses_the_folder() {
    let flags = "--log-outputs /var/log/db/etcd.log";
    assert!(host(&member(flags, "")).settings.contains_key("log-outputs"));
    assert!(host(&member(flags, "beside-log /var/log/db/postgres.log")).settings.is_empty());
}

#[test]
fn a_host_that_does_not_answer_is_described_like_the_others() {
    use super::guess::{Absent, like};
    use super::member::Source;
    let flags = "--name one --listen-client-urls https://192.0.2.1:2379,https://127.0.0.1:2379 --advertise-client-urls https://192.0.2.1:2379 \
                 --listen-peer-urls http://10.0.0.1:2380 --initial-advertise-peer-urls http://10.0.0.1:2380 --cert-file /ssl/one.pem \
                 --key-file /ssl/one-key.pem --max-wals 9";
    let mut example = member(flags, "data /data/one.etcd\nwal /data/one.etcd/member/wal");
    example.listed.as_mut().unwrap().client_urls = vec!["https://192.0.2.1:2379".to_owned()];
    let (peer_urls, client_urls) = (vec!["http://10.0.0.2:2390".to_owned()], vec!["https://192.0.2.2:2379".to_owned()]);
    let listed = Listed { id: MemberId(2), name: "two".to_owned(), peer_urls, client_urls, learner: false };
    let absent =
        Absent { ssh: "192.0.2.2".to_owned(), listed, hostname: None, source: Source::Unreachable(String::new()) };
    let [one, two] = &hosts(&[example.clone(), like(&example, absent)])[..] else { panic!() };
    assert_eq!((two.address.as_str(), peer_url(two).as_str()), ("192.0.2.2", "http://10.0.0.2:2390"));
    assert_eq!(
        (two.paths.data.as_str(), two.tls.files.as_ref().unwrap().key.as_str()),
        ("/data/two.etcd", "/ssl/two-key.pem")
    );
    assert_eq!((&two.settings, two.adopted.unwrap().unread, one.adopted.unwrap().unread), (&one.settings, true, false));
}

#[test]
fn without_a_database_the_options_name_the_members() {
    use super::initial::{initial_cluster_id, initial_members};
    for (flags, want) in [
        ("--name a", "a=http://localhost:2380"),
        ("--name a --initial-advertise-peer-urls http://a:1", "a=http://a:1"),
        ("--name a --initial-cluster b=http://b:1,a=http://a:1,b=http://b:2", "a=http://a:1 b=http://b:1,http://b:2"),
        ("--name a --initial-advertise-peer-urls http://a:1 --initial-cluster old=http://a:1", "a=http://a:1"),
    ] {
        let members = initial_members(&member(flags, "")).into_iter();
        let members: Vec<_> = members.map(|listed| format!("{}={}", listed.name, listed.peer_urls.join(","))).collect();
        assert_eq!(members.join(" "), want);
    }
    // The ID of every etcd that is started without options.
    assert_eq!(initial_cluster_id(&member("", "")).to_string(), "cdf818194e3a8c32");
}

#[test]
fn an_entry_without_a_name_is_matched_by_its_peer_url() {
    let member = member("--name a --initial-advertise-peer-urls http://192.0.2.1:2380", "");
    for (name, url, want) in [
        ("", "http://192.0.2.1:2380", true),
        ("", "http://192.0.2.1:2390", false),
        ("b", "http://192.0.2.1:2380", false),
    ] {
        let listed =
            Listed { name: name.to_owned(), peer_urls: vec![url.to_owned()], ..member.listed.clone().unwrap() };
        assert_eq!(super::census::is_listed_as(&member, &listed), want, "{name} {url}");
    }
}

/// Returns the report's lines on the takeover of this member into a version of etcd.
fn report_takeover(member: &Member, host: &Host, version: &Version) -> String {
    describe_differences(&[Takeover { member, host, facts: &HostFacts::default(), version }]).join("\n")
}

#[test]
fn only_a_takeover_that_keeps_all_urls_has_the_same_addresses() {
    let usual = "--advertise-client-urls http://192.0.2.1:2379 --initial-advertise-peer-urls http://192.0.2.1:2380";
    for (clients, peers, expected) in [
        ("http://192.0.2.1:2379,http://127.0.0.1:2379", "http://192.0.2.1:2380", false),
        ("http://192.0.2.1:2379,http://127.0.0.1:4001", "http://192.0.2.1:2380", true),
        ("http://192.0.2.1:2379,http://127.0.0.1:2379", "http://192.0.2.1:2380,http://192.0.2.1:7001", true),
    ] {
        let member = member(&format!("--listen-client-urls {clients} --listen-peer-urls {peers} {usual}"), "");
        let host = host(&member);
        let version = Version::new(3, 5, 16);
        let takeover = Takeover { member: &member, host: &host, facts: &HostFacts::default(), version: &version };
        assert_eq!(changes_addresses(&[takeover]), expected, "{clients} {peers}");
    }
}

/// Returns a line of the survey with the text in Base64.
fn encode_line(key: &str, text: &str) -> String {
    format!("{key} {}\n", data_encoding::BASE64.encode(text.as_bytes()))
}

#[test]
fn each_option_of_each_series_is_carried_over_or_named() {
    let plain_host = host(&member("", ""));
    // The folders are read from the files that the process has open, and a configuration file is replaced by its keys.
    let read_elsewhere = ["data-dir", "wal-dir", "config-file"];
    for option in etcd::options::list_option_names().filter(|option| !read_elsewhere.contains(option)) {
        for minor in 4..=7 {
            let version = Version::new(3, minor, 14);
            let member = member(&format!("--{option}=1"), &format!("started-version {version}"));
            let is_kept = member.settings(&version).kept.contains_key(option);
            let keeps_effect = is_kept && etcd::options::is_known(option, &version);
            let report = report_takeover(&member, &plain_host, &version);
            assert!(keeps_effect || report.contains(&format!("`{option}`")), "{option} of {version}: {report}");
        }
    }
}

#[test]
fn defaults_directives_and_variables_are_named_without_secrets() {
    let service = |lines: &str| encode_line("unit-text", &format!("[Service]\n{lines}\n"));
    let variables = |lines: &str| encode_line("started-variables", lines);
    let file_on_3_4 =
        variables("ETCD_CONFIG_FILE=/f") + &encode_line("started-file", "name: a") + "started-version 3.4.23";
    let inherited = encode_line("inherited-variable-names", "A");
    for (survey, expected) in [
        (file_on_3_4, "keep the HTTP gateway off"),
        ("started-version 3.3.15".to_owned(), "turn the v2 API off"),
        (String::new(), "set `logger`: zap instead of its default"),
        (String::new(), "`OOMScoreAdjust=-999`"),
        (service("Restart=no\nRestart = on-failure"), "`Restart=always` (was `on-failure`)"),
        (service("LimitNOFILE=40000"), "`LimitNOFILE=65536` (was `40000`)"),
        (service("WorkingDirectory=/srv"), "no `WorkingDirectory=` (was `/srv`)"),
        (service("# a comment \\\nExecStop=/hook hunter2"), "drop `ExecStop=`"),
        (
            service("ExecStart=-/bin/ionice -c2 /bin/etcd") + "started-program /usr/bin/etcd",
            "not through `/bin/ionice`",
        ),
        (variables("GOMAXPROCS=2\nGOOGLEKEY=hunter2"), "`unit`: `Environment=GOMAXPROCS=2`"),
        (variables("GOGC=a b"), "drop `GOGC`"),
        (variables("ETCD_CORS=a\tb"), "drop `cors`"),
        (
            encode_line("variable-names", "A\nETCD_NAME\nETCD_PASSWORD\nPATH\nTZ") + &inherited,
            "variables `ETCD_PASSWORD`, `TZ`",
        ),
        (encode_line("started-unit", "etcd\0etcd\0TZ=UTC\0TOKEN=hunter2\0"), "variables `TOKEN`, `TZ`"),
    ] {
        let member = member("", &survey);
        let report = report_takeover(&member, &host(&member), &Version::new(3, 4, 23));
        assert!(report.contains(expected) && !report.contains("hunter2"), "{expected}: {report}");
    }
}

#[test]
fn the_processor_count_of_one_host_is_not_pinned_for_all() {
    let unit = encode_line("unit-text", "[Service]\nExecStart=/bin/bash -c \"GOMAXPROCS=$(nproc) /usr/bin/etcd\"\n");
    let member = member("", &(unit + &encode_line("started-variables", "GOMAXPROCS=2")));
    let host = host(&member);
    assert!(host.unit.is_empty(), "{:?}", host.unit);
    assert!(report_takeover(&member, &host, &Version::new(3, 5, 16)).contains("drop `GOMAXPROCS=$(nproc)`"));
}
