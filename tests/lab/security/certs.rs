//! Client certificates that etcd accepts, and `certs verify` with wrong server certificates.

use crate::deploy::foreign_certificate;
use crate::members::Members;
use crate::site::{Site, local_etcdctl, shell};
use crate::terminal::Terminal;
use crate::versions::{late_3_5, version_of};
use crate::waiting::eventually;
use common::testing::in_time;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

/// Runs a script with `etcdctl` and `etcd-ha` in its `PATH`.
fn client_shell(site: &Site, etcdctl: &Path, script: &str) -> (bool, String) {
    let mut command = Command::new("sh");
    command.args(["-c", script]).current_dir(site.path("")).env_clear();
    let program = crate::program::program().parent().unwrap();
    let path = format!("{}:{}:/usr/bin:/bin", etcdctl.parent().unwrap().display(), program.display());
    let output = command.env("PATH", path).env("XDG_STATE_HOME", site.path("state")).output().unwrap();
    let text = [output.stdout, output.stderr].concat();
    (output.status.success(), String::from_utf8_lossy(&text).into_owned())
}

pub fn client_certificates_work_and_served_certificates_are_verified() {
    let site = Site::up_with(3, &version_of("trixie"));
    the_ca_key_is_encrypted(&site);
    let etcdctl = local_etcdctl(&site);
    for words in ["certs verify", "certs verify --direct"] {
        let ran =
            site.run(words).exits(0).says(&["node03  peer 2380    CN=etcd-ha:peer", "6 of 6 ports as they should be"]);
        assert_eq!(ran.stdout.matches("  1.3  ok\n").count(), 6, "{ran:?}");
    }

    // The admin's certificate through `etcd-ha connect shell`, and a new one for an application.
    let eval = |flags: &str, words: &str| {
        client_shell(
            &site,
            &etcdctl,
            &format!("eval \"$(etcd-ha connect shell -i lab.yaml {flags})\" && etcdctl {words}"),
        )
    };
    let (good, said) = eval("", "member list");
    assert!(good && said.matches(", started, node0").count() == 3, "{said}");
    site.run("certs issue --name app1 --lifetime 1d").exits(2).says(&["is encrypted, and there is no passphrase"]);
    let issued = site.run("certs issue --name app1 --lifetime 1d --ca-pass-command cat<passphrase").exits(0);
    // The printed command works unchanged.
    let test = issued.stderr.split("`etcd-ha ").nth(1).and_then(|rest| rest.split('`').next()).unwrap();
    site.run_printed_line(test).exits(0).says(&["is healthy"]);
    let (good, said) = eval("--name app1", "put greeting hello && etcdctl get --print-value-only greeting");
    assert!(good && said == "OK\nhello\n", "{said}");
    site.run("certs export --name app1 --to app1.pem").exits(0);
    let url = format!("https://{}:2379", site.lab.address(1));
    // etcdctl takes every PEM block of the CA file for a certificate, so it needs a file without a key.
    let bundle = "--cacert lab.pki/ca.pem --cert app1.pem --key app1.pem";
    let (good, said) = client_shell(&site, &etcdctl, &format!("etcdctl {bundle} --endpoints {url} get greeting"));
    assert!(good && said == "greeting\nhello\n", "{said}");
    // Without a certificate, etcd refuses the client.
    let call = format!("etcdctl --cacert lab.pki/ca.pem --endpoints {url} --command-timeout 2s get greeting");
    assert!(!client_shell(&site, &etcdctl, &call).0);

    // With authentication enabled, the common name is the user name.
    let users = "user add root --no-password && etcdctl user grant-role root root && etcdctl user add app1 --no-password \
                 && etcdctl role add reader && etcdctl role grant-permission reader read greeting \
                 && etcdctl user grant-role app1 reader && etcdctl auth enable";
    let (good, said) = eval("", users);
    assert!(good, "{said}");
    let (good, said) = eval("--name app1", "get --print-value-only greeting");
    assert!(good && said == "hello\n", "{said}");
    let (good, said) = eval("--name app1", "put greeting bye");
    assert!(!good && said.contains("permission denied"), "{said}");
    let (good, said) = eval("", "auth disable");
    assert!(good, "{said}");

    a_deploy_renews_the_expired_admin_certificate(&site);
    wrong_server_certificates_are_reported(&site);
}

/// The admin's certificate has expired, so members refuse it. The deploy renews it, and then asks the members again,
/// because their answers decide about the upgrade.
fn a_deploy_renews_the_expired_admin_certificate(site: &Site) {
    let expire = "set -e; cd lab.pki; openssl x509 -x509toreq -in admin.pem -signkey admin-key.pem -copy_extensions copyall -out req.tmp
        openssl x509 -req -in req.tmp -CA ca.pem -CAkey ca-key.pem -passin file:../passphrase -days -1 \\
          -copy_extensions copyall -out admin.pem
        rm -f req.tmp ca.srl";
    shell(&site.path(""), expire);
    let mut inventory = site.inventory(1..=3);
    inventory.sections = "pki: { encrypt_ca_key: true }\n".to_owned();
    inventory.version = late_3_5();
    site.write(&inventory);
    site.run("deploy --ca-pass-command cat<passphrase")
        .exits(0)
        .says(&["issue admin certificate: it expired on ", "snapshot: changed: take a snapshot of member `"]);
}

/// An open connection outlives its client's certificate until the member restarts. The cluster is healthy in the
/// meantime.
pub fn an_expired_client_certificate_is_reported(site: &Site, members: &Members<'_>) {
    site.run("status").exits(0).never_says(&["client certificate"]);
    site.run("certs issue --name app").exits(0);
    // The same key, with a certificate that expires in 12 seconds.
    let script = "set -e; mkdir ca.tmp; touch ca.tmp/index
        printf '%s\\n' '[ca]' default_ca=d '[d]' new_certs_dir=ca.tmp database=ca.tmp/index default_md=sha256 policy=p \
          rand_serial=yes x509_extensions=e '[p]' commonName=supplied '[e]' extendedKeyUsage=clientAuth >ca.tmp/config
        openssl req -new -key clients/app-key.pem -subj /CN=app -out ca.tmp/request
        openssl ca -batch -notext -config ca.tmp/config -cert ca.pem -keyfile ca-key.pem -in ca.tmp/request \
          -startdate $(date -u -d '-1 hour' +%Y%m%d%H%M%SZ) -enddate $(date -u -d '+12 seconds' +%Y%m%d%H%M%SZ) -out clients/app.pem
        rm -r ca.tmp; cat clients/app.pem clients/app-key.pem";
    let pem = shell(&members.pki, script);
    site.lab.read("node01", &format!("cat >/root/app.pem <<'END'\n{pem}END\n"));
    let etcdctl = format!(
        "/usr/local/bin/etcdctl --endpoints {} --cacert /etc/etcd/active/ssl/ca.pem --cert /root/app.pem --key /root/app.pem",
        members.endpoint(1)
    );
    site.lab.read("node01", &format!("systemd-run --quiet --unit watch sh -c '{etcdctl} watch news >/root/news'"));
    let receives = |news: &str| {
        members.etcdctl(1, &format!("put news {news}"));
        site.lab.read("node01", "cat /root/news").contains(news)
    };
    eventually("the client receives writes", Duration::from_secs(10), || receives("early"));
    site.run("status").exits(0).says(&["the client certificate of `app` expires on "]);

    let expired = "the client certificate of `app` expired on ";
    eventually("the certificate has expired", Duration::from_secs(20), || site.run("status").contains(expired));
    eventually("the open connection outlives it", Duration::from_secs(5), || receives("late"));
    site.run("health").exits(0);
    site.run("explain").exits(0).says(&[expired]);
    assert!(!site.lab.exec("node01", &format!("{etcdctl} --command-timeout 2s get news")).status.success());
    site.run("explain").exits(3).says(&[&format!("a client at {} was refused", site.lab.address(1))]);

    // The printed command works unchanged.
    let renew = "etcd-ha certs issue -i lab.yaml --name app --force";
    site.run("restart --limit node02").exits(0).says(&[expired, renew]);
    site.run_with(renew.strip_prefix("etcd-ha ").unwrap()).exits(0);
    for words in ["status", "explain", "restart --limit node02"] {
        site.run(words).exits(0).never_says(&["the client certificate of `app`"]);
    }
    site.lab.read("node01", "systemctl stop watch; rm /root/app.pem /root/news");
}

/// The first deploy encrypts the CA key. Later runs ask for the passphrase only if they issue a certificate.
fn the_ca_key_is_encrypted(site: &Site) {
    const RIGHT: &str = "c0rrect horse";
    const WRONG: &str = "battery staple";
    let mut inventory = site.inventory(1..=3);
    inventory.sections = "pki: { encrypt_ca_key: true }\n".to_owned();
    site.write(&inventory);
    site.write_file("passphrase", &format!("{RIGHT}\n"));
    let deploy = "trap : INT; etcd-ha deploy -i lab.yaml --yes; echo code $?; stty -a";
    let asked = |screen: &str| screen.matches("assphrase ").count();

    // No terminal, and then a user who presses Ctrl-C.
    let ca_key = "CA key `lab.pki/ca-key.pem`";
    let refused = format!("{ca_key} is to be encrypted, and there is no passphrase for it");
    site.run("deploy").exits(2).says(&[&refused, "otherwise use `--ca-pass-command` or `--ca-pass-fd`"]);
    let mut terminal = Terminal::open(site, deploy);
    terminal.wait_for("New passphrase for the", 1);
    terminal.press("secr\u{3}");
    let (_, screen) = terminal.end();
    assert!(screen.contains("code 130") && screen.contains(" echo ") && !screen.contains("secr"), "{screen}");
    assert!(!site.path("lab.pki").exists());
    assert_eq!(site.lab.read("node01", "ls -A /opt; id etcd 2>&1 || true"), "id: 'etcd': no such user");

    let mut terminal = Terminal::open(site, deploy);
    for (time, (typed, again)) in (1..).zip([(RIGHT, WRONG), ("", ""), (RIGHT, RIGHT)]) {
        terminal.wait_for(&format!("New passphrase for the {ca_key}: "), time);
        terminal.press(&format!("{typed}\r"));
        terminal.wait_for("The same again: ", time);
        terminal.press(&format!("{again}\r"));
    }
    let (_, screen) = terminal.end();
    for words in ["code 0", " echo ", "The two differ.", "An empty passphrase protects nothing.", "3 of 3 members"] {
        assert!(screen.contains(words), "{words}: {screen}");
    }
    assert!(!screen.contains(RIGHT) && !screen.contains(WRONG), "{screen}");
    let openssl = "openssl pkey -in lab.pki/ca-key.pem -noout -passin";
    let opens = |from: &str| {
        let mut command = Command::new("sh");
        command.args(["-c", &format!("{openssl} {from}")]).current_dir(site.path("")).output().unwrap().status.success()
    };
    assert!(opens("file:passphrase") && !opens("pass:x"));

    // Nothing to issue: nobody is asked for the passphrase.
    site.run("deploy").exits(0).is_unchanged(3);
    let (_, screen) = Terminal::open(site, deploy).end();
    assert!(screen.contains("code 0") && asked(&screen) == 0, "{screen}");

    // A missing certificate: a plan does not ask for the passphrase. A deploy asks once, and again after a wrong one.
    fs::remove_file(site.path("lab.pki/node03-peer.pem")).unwrap();
    site.run("plan --detailed-exitcode").exits(0);
    site.lab.read("node03", "rm /etc/etcd/active/ssl/peer-key.pem");
    site.run("plan --detailed-exitcode")
        .exits(10)
        .says(&["issue peer certificate of node03", "stage configuration, certificates and unit"]);
    site.run("deploy").exits(2).says(&[&format!("{ca_key} is encrypted, and there is no passphrase for it")]);
    let mut terminal = Terminal::open(site, deploy);
    for (time, typed) in [(1, WRONG), (2, RIGHT)] {
        terminal.wait_for(&format!("Passphrase of the {ca_key}: "), time);
        terminal.press(&format!("{typed}\r"));
    }
    let (_, screen) = terminal.end();
    assert!(screen.contains("code 0") && screen.contains("That passphrase is wrong."), "{screen}");
    assert_eq!(asked(&screen), 3, "{screen}");

    // Three wrong passphrases.
    let mut terminal = Terminal::open(site, "etcd-ha certs decrypt-ca -i lab.yaml; echo code $?");
    for time in 1..=3 {
        terminal.wait_for(&format!("Passphrase of the {ca_key}: "), time);
        terminal.press(&format!("{WRONG}\r"));
    }
    let (_, screen) = terminal.end();
    assert!(screen.contains(&format!("the passphrase of {ca_key} is wrong")) && screen.contains("code 2"), "{screen}");
    assert!(opens("file:passphrase"));
}

fn wrong_server_certificates_are_reported(site: &Site) {
    let put = |node: &str, file: &str, from: &Path| {
        let content = fs::read_to_string(from).unwrap().replace('\n', "\\n");
        site.lab.read(node, &format!("printf '%b' '{content}' >/etc/etcd/active/ssl/{file}"));
    };
    let (certificate, key) = foreign_certificate(&site.path("stranger"));
    put("node02", "server.pem", &certificate);
    put("node02", "server-key.pem", &key);
    let pki = site.path("lab.pki");
    put("node01", "peer.pem", &pki.join("node03-peer.pem"));
    put("node01", "peer-key.pem", &pki.join("node03-peer-key.pem"));
    for words in ["certs verify", "certs verify --direct"] {
        site.run(words).exits(1).says(&[
            "node01, peer port 2380:\n",
            &format!("  it does not name `{}`, `node01`\n", site.lab.address(1)),
            "  it is not `node01-peer.pem` of the PKI folder, whose serial number is ",
            "node02, client port 2379:\n  another CA issued it: `CN=stranger`\n",
            "4 of 6 ports as they should be, 2 wrong",
        ]);
    }
    // As the hints say, a deploy fixes the certificates, without a restart.
    let pid = site.pid(2);
    put("node01", "peer.pem", &pki.join("node01-peer.pem"));
    put("node01", "peer-key.pem", &pki.join("node01-peer-key.pem"));
    site.run("deploy").exits(0);
    site.run("certs verify").exits(0);
    assert_eq!(site.pid(2), pid);

    // A stopped member and an unreachable host do not hide the others.
    site.lab.read("node01", "systemctl stop etcd");
    site.lab.run(&["cut", "node03"]);
    let ran = site.run("certs verify --timeout 2").exits(1).says(&[
        "node01, client port 2379:\n  tcp: ",
        "node02  peer 2380    CN=etcd-ha:peer",
        "node03, peer port 2380:\n  ssh: host `node03`: ",
        "2 of 6 ports as they should be, 4 not reached",
    ]);
    in_time(ran.took, 10);
}

/// The CA is one of several below a company's root. Certificates that the root issued to others must not open the cluster.
pub fn only_clients_of_the_issuing_ca_are_accepted() {
    let site = Site::up(3).with_release();
    shell(
        &site.path(""),
        "new() { openssl ecparam -name prime256v1 -genkey -noout -out $1.key; }
        new root; openssl req -x509 -new -key root.key -subj /CN=Company -days 3650 -out root.crt
        printf 'basicConstraints=critical,CA:TRUE\\nkeyUsage=keyCertSign\\n' >ca.ext
        printf 'extendedKeyUsage=clientAuth\\n' >other.ext
        for name in ca other; do
          new $name; openssl req -new -key $name.key -subj /CN=$name -out $name.csr
          openssl x509 -req -in $name.csr -CA root.crt -CAkey root.key -CAcreateserial -days 1000 -extfile $name.ext -out $name.crt
        done
        cat root.crt >>ca.crt",
    );
    let mut inventory = site.inventory(1..=3);
    inventory.sections = "pki: { ca_cert: ./ca.crt, ca_key: ./ca.key }\n".to_owned();
    site.write(&inventory);
    site.run("deploy").exits(0).is_healthy(3);
    site.run_with("certs issue -i lab.yaml --name app").exits(0);
    site.run("certs verify").exits(0);

    let etcdctl = local_etcdctl(&site);
    let endpoint = Members::of(&site, 3).endpoint(1);
    let read = |certificate: &str, key: &str| {
        let files = format!("--cacert ca.crt --cert {certificate} --key {key}");
        client_shell(&site, &etcdctl, &format!("etcdctl --endpoints {endpoint} {files} get x"))
    };
    let (accepted, said) = read("lab.pki/clients/app.pem", "lab.pki/clients/app-key.pem");
    assert!(accepted, "{said}");
    let (accepted, said) = read("other.crt", "other.key");
    assert!(!accepted, "a certificate of another department is accepted: {said}");
    // A client that knows the root alone can verify the members.
    let address = endpoint.trim_start_matches("https://");
    shell(
        &site.path(""),
        &format!(
            "openssl s_client -connect {address} -CAfile root.crt -verify_return_error </dev/null 2>&1 | grep 'Verify return code: 0'"
        ),
    );
}
