//! Two common set-ups: certificates of a company's CA, and a controller that is a member.

use crate::fixture::releases;
use crate::members::{Members, node};
use crate::site::{Inventory, Ran, Site, shell};
use crate::waiting::eventually;
use std::time::{Duration, Instant};

/// Issues `NAME.pem` with its chain, as an intermediate CA below `root.pem` does.
fn order(site: &Site, name: &str, extensions: &str) {
    let script = format!("set -e; mkdir -p corp; cd corp
        new() {{ to=$1; shift; openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90 -subj /CN=$to \
          -keyout $to-key.pem -out $to.pem \"$@\"; }}
        [ -e root.pem ] || {{ new root; new issuing -CA root.pem -CAkey root-key.pem; }}
        new {name} -CA issuing.pem -CAkey issuing-key.pem -addext basicConstraints=CA:FALSE {extensions}
        cat issuing.pem >>{name}.pem");
    shell(&site.path(""), &script);
}

fn hand_out(site: &Site, names: &str, usages: &str) {
    order(site, "member", &format!("-addext 'subjectAltName={names}' -addext extendedKeyUsage={usages}"));
    shell(
        &site.path("corp"),
        &format!("for host in '{}'/node*/m; do cp root.pem member*.pem $host/srv; done", site.lab.folder().display()),
    );
}

fn write_inventory(site: &Site, hosts: usize) {
    let mut inventory = site.inventory(1..=hosts);
    inventory.sections += "auth: { enabled: false }\n";
    for (name, address, more) in &mut inventory.hosts {
        *more = format!(
            "ssh: {{ address: {address} }}, certificates: {{ ca: /srv/root.pem, cert: /srv/member.pem, key: /srv/member-key.pem }}"
        );
        *address = format!("{name}.corp.test");
    }
    site.write(&inventory);
}

/// A DNS server with an A record for each `node0N`, and no PTR records. It ends with the process.
fn serve_dns(site: &Site) {
    let id = site.lab.id();
    let socket = std::net::UdpSocket::bind(format!("10.19.{id}.1:53")).unwrap();
    (1..=3).for_each(|host| _ = site.lab.read(&node(host), &format!("echo nameserver 10.19.{id}.1 >/etc/resolv.conf")));
    std::thread::spawn(move || {
        let mut packet = [0; 512];
        while let Ok((_, client)) = socket.recv_from(&mut packet) {
            // RFC 1035, 4.1: the header has 12 bytes, and the type and the class follow the name.
            let name = packet[12..].split(|byte| *byte == 0).next().unwrap();
            let question = &packet[12..17 + name.len()];
            let is_known = name.starts_with(b"\x06node0") && question.ends_with(&[0, 1, 0, 1]);
            let mut answer = [&packet[..2], &[0x85, 0x80, 0, 1, 0, is_known.into(), 0, 0, 0, 0], question].concat();
            if is_known {
                answer.extend([0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4, 10, 19, id, 54 + (name[6] - b'0')]);
            }
            let _ = socket.send_to(&answer, client);
        }
    });
}

/// Each address also has another name, which comes first.
fn add_reverse_names(site: &Site) {
    let line = |host| format!("{0} vm{host}.cloud.test\n{0} {1}.corp.test\n", site.lab.address(host), node(host));
    let lines: String = (1..=3).map(line).collect();
    (1..=3).for_each(|host| _ = site.lab.read(&node(host), &format!("printf '{lines}' >>/etc/hosts")));
}

pub fn a_company_hands_out_certificates_but_no_ca_key() {
    let site = Site::up(3).with_release();
    write_inventory(&site, 2);
    serve_dns(&site);
    let fails = |words: &str| {
        let ran = site.run("check --no-disk").exits(1);
        assert!(ran.contains(words), "{}", ran.report());
    };
    fails("`/srv/root.pem` is missing");
    hand_out(&site, "DNS:*.corp.test", "serverAuth");
    fails("lacks the usage clientAuth");
    hand_out(&site, "DNS:*.corp.test", "serverAuth,clientAuth");
    site.lab.read("node01", "sed -i /END/q /srv/member.pem");
    fails("append the intermediate CAs");
    hand_out(&site, "DNS:*.corp.test", "serverAuth,clientAuth");
    fails("add PTR records");
    site.run("deploy").exits(1).says(&["would refuse its calls from", "add PTR records"]);
    assert_eq!(site.pids(), [0; 3]);

    add_reverse_names(&site);
    let run = |words: &str| site.run(words).exits(0).never_says(&["folder back", "rotate-ca", "another CA"]);
    run("check --no-disk");
    run("deploy").is_healthy(2);
    run("connect patroni").says(&["node02.corp.test", "order a certificate", "clients/patroni.pem"]);
    run("connect client --name app --prefix /app/ --all-keys").says(&["the common name `app`"]);
    order(&site, "app", "-addext extendedKeyUsage=clientAuth");
    shell(&site.path("corp"), &format!("cp app*.pem '{}/node01/m/srv'", site.lab.folder().display()));
    let client = |host: usize, words: &str| {
        let flags = format!(
            "--endpoints https://{}.corp.test:2379 --cacert root.pem --cert app.pem --key app-key.pem",
            node(host)
        );
        site.lab.read("node01", &format!("cd /srv; etcdctl {flags} {words}"))
    };
    client(2, "put /app/key kept");

    write_inventory(&site, 3);
    run("deploy").is_healthy(3);
    let pids = site.pids();
    hand_out(&site, "DNS:*.corp.test", "serverAuth,clientAuth");
    run("deploy").is_healthy(3);
    assert_eq!(site.pids(), pids);
    for host in 1..=3 {
        let served = format!(
            "openssl s_client -connect {}:2379 </dev/null | openssl x509 -noout -serial",
            site.lab.address(host)
        );
        assert_eq!(
            shell(&site.path(""), &served),
            shell(&site.path("corp"), "openssl x509 -in member.pem -noout -serial")
        );
        assert_eq!(client(host, "get /app/key --print-value-only"), "kept");
    }
    for words in ["status --strict", "explain", "backup", "restore latest --yes-restore lab"] {
        run(words);
    }
    assert_eq!(site.run_with("etcdctl get /app/key --print-value-only").exits(0).stdout, "kept\n");

    site.run("connect shell").never_says(&["ETCDCTL_CERT"]).says(&["admin.pem"]);
    order(&site, "admin", "-addext extendedKeyUsage=clientAuth");
    shell(
        &site.path("corp"),
        "cp root.pem ../lab.pki/ca.pem; cp admin*.pem ../lab.pki; install -Dm600 -t ../lab.pki/clients app*.pem",
    );
    run("connect shell").says(&["ETCDCTL_CERT"]);
    run("connect client --name app --prefix /app/ --all-keys").never_says(&["order a certificate"]);
    run("certs verify");
    run("deploy").is_unchanged(3);
}

pub fn the_controller_is_a_member() {
    let site = Site::up(3);
    let ssh = "identity: id_ed25519\nknown_hosts: [known_hosts]".to_owned();
    site.write(&Inventory {
        ssh,
        release: "{ archive: 'etcd-v{version}-linux-{arch}.tar.gz' }".to_owned(),
        ..site.inventory(1..=3)
    });
    let (lab, program, release) = (site.lab.folder(), site.program(), releases().join(format!("v{}", site.version)));
    shell(
        &site.path(""),
        &format!(
            "cp lab.yaml known_hosts {lab:?}/id_ed25519 {release:?}/* {lab:?}/node01/m/root; cp {program:?} {lab:?}/node01/m/usr/local/bin"
        ),
    );
    let run = |words: &str| {
        let begun = Instant::now();
        Ran::new(words, &site.lab.exec("node01", &format!("cd; etcd-ha {words}")), begun.elapsed())
    };
    let members = Members::of(&site, 3);
    for words in ["check --no-disk", "deploy", "etcdctl put key kept", "backup", "backup verify latest --drill"] {
        run(words).exits(0);
    }
    members.etcdctl(2, "del key");
    run("restore latest --yes-restore lab").exits(0);

    let own = "etcd-ha runs on this host";
    let book = "{ name: x, plays: [{ name: a, mode: rolling, tasks: [{ reboot: { all: true } }] }, { name: b, tasks: [preflight] }] }";
    site.lab.read("node01", &format!("echo '{book}' >/srv/book.yaml"));
    (1..=3).for_each(|host| _ = site.lab.read(&node(host), "touch /run/before"));
    let has_rebooted =
        |host| site.lab.exec(&node(host), "test ! -e /run/before && systemctl is-active etcd").status.success();
    run("playbook run /srv/book.yaml").exits(4).says(&[own]);
    run("reboot --all --dry-run").exits(0).says(&[own]);
    assert_eq!([1, 2, 3].map(has_rebooted), [false; 3]);
    run("reboot --all --yes").exits(0).says(&[own]);
    assert_eq!([2, 3].map(has_rebooted), [true; 2]);
    eventually("the controller is back", Duration::from_secs(80), || has_rebooted(1));
    members.assert_healthy();
    assert_eq!(members.etcdctl(1, "get key --print-value-only"), "kept");
    run("destroy --data --yes-destroy lab").exits(0);
    site.lab.read("node01", "! pgrep -x etcd && test -e /root/lab.pki/ca-key.pem && etcd-ha --version");
}

pub fn a_server_certificate_without_client_usage_breaks_the_gateway() {
    let site = Site::up(1).with_release();
    let names = format!("IP:{}", site.lab.address(1));
    hand_out(&site, &names, "serverAuth,clientAuth");
    site.lab.read("node01", "cd /srv; mv member.pem peer.pem; mv member-key.pem peer-key.pem");
    hand_out(&site, &names, "serverAuth");
    let mut inventory = site.inventory(1..=1);
    inventory.sections += "auth: { enabled: false }\n";
    inventory.hosts[0].2 = "certificates: { ca: /srv/root.pem, cert: /srv/member.pem, key: /srv/member-key.pem, \
        peer_cert: /srv/peer.pem, peer_key: /srv/peer-key.pem }"
        .to_owned();
    site.write(&inventory);
    site.run("check --no-disk").says(&["gateway"]);
    site.run("deploy --dry-run").exits(0).says(&["gateway"]);
}
