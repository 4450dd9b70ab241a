//! `init --from-ansible`

use super::Desk;
use operations::files::load_inventory;

const INI: &str = "\u{feff}# The lab\r
bastion ansible_host=192.0.2.9\r
\r
[db]  ; three\r
db[08:09].example.net:2222\r
db10 ansible_host=192.0.2.10 ip=10.0.0.10 ansible_user='CORP\\ada' etcd_member_name=third # new\r
[etcd:children]\r
db\r
[etcd:vars]\r
ansible_user = parent\r
ansible_ssh_common_args='-o ProxyCommand=\"ssh -q -W %h:%p jump@192.0.2.9\" -o ControlMaster=auto'\r
[db:vars]\r
ansible_user={{ admin }}\r
ansible_become_password=hunter2\r
[all:vars]\r
admin=ops\r
ansible_user=all\r
";

const YAML: &str = "all:
  vars: { admin: ops, ansible_user: all }
  hosts: { bastion: { ansible_host: 192.0.2.9 } }
  children:
    etcd:
      vars: { ansible_user: parent, ansible_ssh_extra_args: -J jump@192.0.2.9 }
      children:
        db:
          vars:
            ansible_user: '{{ admin }}'
            ansible_become_password: !vault |
              $ANSIBLE_VAULT;1.1;AES256
              hunter2
          hosts:
            db[08:09].example.net: { ansible_port: 2222 }
            db10: { ansible_host: 192.0.2.10, ip: 10.0.0.10, ansible_user: CORP\\ada, etcd_member_name: third }
";

/// Each host as `NAME ADDRESS USER@SSH_ADDRESS:PORT JUMP`.
fn hosts(desk: &Desk, file: &str) -> Vec<String> {
    let describe = |host: &model::inventory::Host| {
        let (ssh, jumps) = (&host.ssh, host.ssh.jump.iter().flatten().map(ToString::to_string).collect::<String>());
        let (user, address) = (ssh.user.clone().unwrap_or_default(), ssh.ssh_address.clone().unwrap_or_default());
        format!("{} {} {user}@{address}:{} {jumps}", host.name, host.address, ssh.port.unwrap_or(22))
    };
    load_inventory(&desk.path(file)).unwrap().hosts.iter().map(describe).collect()
}

#[test]
fn both_formats_give_the_same_hosts() {
    for (file, text) in [("hosts", INI), ("hosts.yml", YAML), ("inventory", YAML)] {
        let desk = Desk::new();
        desk.write(file, text);
        let said = desk.run(&format!("init --from-ansible {file}"));
        assert!(said.status == 0 && said.stderr.contains("so use `--ask-become-pass`"), "{said:?}");
        assert_eq!(
            hosts(&desk, "etcd.yaml"),
            [
                "db08.example.net db08.example.net ops@:2222 jump@192.0.2.9",
                "db09.example.net db09.example.net ops@:2222 jump@192.0.2.9",
                r"third 10.0.0.10 CORP\ada@192.0.2.10:22 jump@192.0.2.9",
            ],
            "{file}"
        );
        let adoption = said.stderr.lines().find(|line| line.contains("etcd-ha adopt")).unwrap();
        assert!(adoption.contains("ops@db08.example.net --port 2222 --jump jump@192.0.2.9"), "{adoption}");
        let mistaken = desk.run(&format!("status -i {file}"));
        let hint = format!("`etcd-ha init --from-ansible {file}`");
        assert!(mistaken.status == 2 && mistaken.stderr.contains(&hint), "{mistaken:?}");
        assert!(!format!("{said:?} {mistaken:?} {}", desk.read("etcd.yaml")).contains("hunter2"));
    }
}

#[test]
fn folders_of_variables_override_the_file() {
    let desk = Desk::new();
    desk.write("hosts", "[db]\n10.0.0.1\nb ansible_user=own\n[db:vars]\nansible_user=file\n");
    std::fs::create_dir_all(desk.path("group_vars/all")).unwrap();
    std::fs::create_dir_all(desk.path("host_vars")).unwrap();
    desk.write("group_vars/all/main.yml", "ansible_user: folder\nansible_ssh_private_key_file: keys/id\n");
    desk.write("group_vars/all/vault.yml", "$ANSIBLE_VAULT;1.1;AES256\n0011\n");
    desk.write("host_vars/b.yaml", "ansible_host: 'fd00::2'\n");
    let said = desk.run("init --from-ansible hosts --cluster prod");
    assert!(said.status == 0 && said.stderr.contains("`group_vars/all/vault.yml` was left out"), "{said:?}");
    assert_eq!(hosts(&desk, "prod.yaml"), ["10.0.0.1 10.0.0.1 folder@:22 ", "b fd00::2 own@:22 "]);
    assert_eq!(load_inventory(&desk.path("prod.yaml")).unwrap().hosts[1].ssh.identity, [desk.path("keys/id")]);
}

#[test]
fn the_conventions_of_known_playbooks_are_followed() {
    let desk = Desk::new();
    desk.write(
        "hosts",
        "[etcd_cluster]\n10.0.0.1 ansible_host=192.0.2.1\nb bind_address=10.0.0.2\nc ip=dhcp\n\
         [bastion]\nbastion ansible_host=192.0.2.9 ansible_user=jump\n",
    );
    desk.write("ansible.cfg", "[defaults]\nremote_user = ops\n#remote_port = 1\nprivate_key_file = $HOME/id\n");
    assert_eq!(desk.run("init --from-ansible hosts --file a.yaml").status, 0);
    assert_eq!(
        hosts(&desk, "a.yaml"),
        ["10.0.0.1 10.0.0.1 ops@192.0.2.1:22", "b 10.0.0.2 ops@b:22", "c c ops@:22"]
            .map(|host| format!("{host} jump@192.0.2.9"))
    );
    assert!(desk.read("a.yaml").contains("identity: \"~/id\""));
}

#[test]
fn a_problem_has_its_line_and_nothing_is_written() {
    for (text, flags, want) in [
        ("[a]\nx\n[b]\ny\n", "", "choose one with `--group`: `a`, `all`, `b`"),
        ("[etcd]\nx\n", "--group db", "no group `db` with hosts"),
        ("[etcd]\nx ansible_password='hunter2\n", "", "line 2: a quote is not closed"),
        ("[etcd]\n\nx[1:999999]\n", "", "line 3: `x[1:999999]` is no host, or too large a range"),
        (
            "[etcd]\nx ansible_host=\"{{ lookup('env', 'A') }}\"\n",
            "",
            "line 2: only Ansible can compute `ansible_host`",
        ),
        ("[etcd:children]\netcd\n", "", "it has no hosts"),
        ("#!/bin/sh\ntouch ran\n", "", "it is no plain inventory"),
    ] {
        let desk = Desk::new();
        desk.write("hosts", text);
        let said = desk.run(&format!("init --from-ansible hosts {flags}"));
        assert!(said.status == 2 && said.stderr.contains(want) && !said.stderr.contains("hunter2"), "{said:?}");
        assert_eq!(desk.names(), ["hosts"]);
    }
}

/// An inventory folder in Kubespray's layout. Every secret is `hunter2`.
const FOLDER: [(&str, &str); 10] = [
    ("inventory.ini", "[etcd]\na ip=10.0.0.1\nb ip=10.0.0.2\n[etcd:vars]\netcd_data_dir=/srv/inline\n"),
    ("more.yml", "etcd: { hosts: { c: { ip: 10.0.0.3 } } }\n"),
    ("vault-password", "hunter2\n"),
    ("credentials/hosts", "[etcd]\nhunter2\n"),
    (
        "group_vars/all/etcd.yml",
        "\u{feff}etcd_version: v3.5.16\r\netcd_data_dir: /srv/all\r\netcd_deployment_type: host\r\n",
    ),
    ("group_vars/all/tuning/raft.yml", "etcd_heartbeat_interval: 50\netcd_election_timeout: 400\n"),
    ("group_vars/all/vault.yml", "$ANSIBLE_VAULT;1.1;AES256\nhunter2\n"),
    (
        "group_vars/etcd.yml",
        "etcd_data_dir: /srv/etcd\netcd_root_password: hunter2\netcd_extra_vars: { A: hunter2 }\netcd_max_wals: hunter2\n\
         etcd_snapshot_count: '{{ 2 * 5 }}'\netcd_cors: !vault |\n  $ANSIBLE_VAULT;1.1;AES256\n  hunter2\netcd_empty:\n",
    ),
    ("group_vars/k8s_cluster/main.yml", "etcd_max_snapshots: 3\n"),
    ("host_vars/b/main.yml", "etcd_log_level: debug\n"),
];

#[test]
fn every_etcd_variable_is_carried_over_or_named() {
    for (source, host_count) in [("site", 3), ("site/inventory.ini", 2)] {
        let desk = Desk::new();
        for (name, text) in FOLDER {
            let path = desk.path("site").join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        }
        let said = desk.run(&format!("init --from-ansible {source}"));
        assert_eq!(said.status, 0, "{said:?}");
        assert_eq!(hosts(&desk, "etcd.yaml").len(), host_count);
        let written = desk.read("etcd.yaml");
        for carried in [
            "version: v3.5.16\n",
            "\npaths:\n  data: \"/srv/etcd\"\n",
            "heartbeat-interval: 50\n",
            "election-timeout: 400\n",
            "{ address: b }, etcd: { settings: { log-level: debug } }",
        ] {
            assert!(written.contains(carried), "{carried}: {written}");
        }
        for name in
            "deployment_type root_password extra_vars max_wals snapshot_count cors empty max_snapshots".split(' ')
        {
            assert!(said.stderr.contains(&format!("`etcd_{name}`")), "{name}: {said:?}");
        }
        assert!(said.stderr.contains("vault.yml` was left out"), "{said:?}");
        assert!(said.stderr.contains("etcd-ha adopt a --cluster etcd"), "{said:?}");
        assert!(!format!("{said:?} {written}").contains("hunter2"));
    }
}

#[test]
fn the_json_of_ansible_inventory_is_read() {
    let desk = Desk::new();
    desk.write(
        "list.json",
        r#"{"_meta": {"hostvars": {"a": {"ansible_host": "10.0.0.1", "etcd_client_port": 12379,
              "etcd_cors": {"__ansible_vault": "$ANSIBLE_VAULT;1.1;AES256\nhunter2"}}}},
            "all": {"children": ["ungrouped", "etcd"]}, "etcd": {"children": ["db"]}, "db": {"hosts": ["a"]}}"#,
    );
    let said = desk.run("init --from-ansible list.json");
    assert!(said.status == 0 && said.stderr.contains("encrypted): `etcd_cors`"), "{said:?}");
    assert_eq!(hosts(&desk, "etcd.yaml"), ["a 10.0.0.1 @:22 "]);
    assert!(desk.read("etcd.yaml").contains("\n  client_port: 12379\n"));
}

#[test]
fn the_priority_of_a_group_counts_before_its_name() {
    let desk = Desk::new();
    desk.write(
        "hosts",
        "[db]\na\n[etcd]\na\n[db:vars]\nansible_group_priority=2\nansible_user=db\n[etcd:vars]\nansible_user=etcd\n",
    );
    assert_eq!(desk.run("init --from-ansible .").status, 0);
    assert_eq!(hosts(&desk, "etcd.yaml"), ["a a db@:22 "]);
}

#[test]
fn unread_variables_of_ssh_and_etcd_are_named() {
    let desk = Desk::new();
    let variables = "ansible_ssh_user=ops ansible_become_user=hunter2 ETCD_MAX_WALS=9 kube_etcd_port=1 ntp=on";
    desk.write("hosts", &format!("[etcd]\na {variables} etcd_quota_backend_bytes=4294967296\n"));
    let said = desk.run("init --from-ansible hosts");
    let unread = "does not read them): `ETCD_MAX_WALS`, `ansible_become_user`, `kube_etcd_port`\n";
    assert!(said.stderr.contains(unread) && said.stderr.contains("defaults of Ansible's roles"), "{said:?}");
    assert!(desk.read("etcd.yaml").contains("quota-backend-bytes: 4294967296"));
}

/// Ansible itself says which of the many places of a variable counts.
#[test]
fn the_hosts_are_those_that_ansible_sees() {
    let desk = Desk::new();
    for (file, text) in [
        (
            "inventory/hosts",
            "[db]\ndb1 ansible_port=2201\ndb2\ndb3 ip=10.0.0.3\n[etcd:children]\ndb\n[db:vars]\nansible_user=inline\n",
        ),
        ("inventory/group_vars/all.yml", "ansible_port: 1\nansible_user: all\n"),
        ("inventory/group_vars/db.yml", "ansible_user: child\nansible_port: 2202\n"),
        ("inventory/host_vars/db1.yml", "ip: 10.0.0.9\nansible_host: 192.0.2.1\n"),
        ("group_vars/all/main.yml", "ansible_port: 2\n"),
        ("group_vars/etcd.yml", "ansible_user: playbook\netcd_data_dir: /data/etcd\n"),
        ("host_vars/db1.yml", "ip: 10.0.0.1\n"),
    ] {
        std::fs::create_dir_all(desk.path(file).parent().unwrap()).unwrap();
        desk.write(file, text);
    }
    let mut ansible = std::process::Command::new("ansible-inventory");
    ansible.args(["-i", "inventory/hosts", "--playbook-dir", ".", "--list"]).current_dir(desk.path(""));
    let listed = match ansible.env("LC_ALL", "C.UTF-8").env("HOME", desk.path("")).output() {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
            return eprintln!("skipped: no ansible-inventory");
        }
        output => output.unwrap(),
    };
    assert!(listed.status.success(), "{listed:?}");
    let desk_of_list = Desk::new();
    desk_of_list.write("list.json", &String::from_utf8(listed.stdout).unwrap());
    assert_eq!(desk_of_list.run("init --from-ansible list.json").status, 0);
    assert_eq!(desk.run("init --from-ansible inventory/hosts").status, 0);
    assert_eq!(hosts(&desk, "etcd.yaml"), hosts(&desk_of_list, "etcd.yaml"));
    assert_eq!(hosts(&desk, "etcd.yaml")[0], "db1 10.0.0.1 playbook@192.0.2.1:2201 ");
    assert_eq!(load_inventory(&desk.path("etcd.yaml")).unwrap().hosts[0].paths.data, "/data/etcd");
}

#[test]
fn the_configuration_has_both_separators_and_comments() {
    let desk = Desk::new();
    desk.write("ansible.cfg", "[defaults]\nremote_user: ops\nremote_port = 2222 ; not the usual one\n");
    desk.write("hosts", "[etcd]\ndb1 ip=db1.internal\n");
    let said = desk.run("init --from-ansible hosts");
    assert!(said.status == 0 && said.stderr.contains("`db1.internal` is no IP address"), "{said:?}");
    assert_eq!(hosts(&desk, "etcd.yaml"), ["db1 db1 ops@:2222 "]);
}
