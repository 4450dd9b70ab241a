//! What the rules of ufw and firewalld mean for a port.

use super::*;

fn verdict(text: &str) -> &'static str {
    match Inspection(text.to_owned()).access(2379) {
        PortAccess { limit: Some(_), .. } => "limited",
        PortAccess { is_opened_by_user: true, .. } => "open",
        PortAccess { opened_blocklist: Some(_), .. } => "blocklist",
        _ => "",
    }
}

#[test]
fn rules_of_ufw_limit_a_port() {
    for (rules, want) in [
        ("allow tcp 2379 ALL any 10.0.0.0/8 in", "limited"),
        ("allow_log any 2379 ::/0 any fd00::/8 in comment=6162", "limited"),
        ("allow tcp 80,2000:3000 ALL any 10.0.0.1 in", "limited"),
        ("allow tcp 2379,2380 ALL any 10.0.0.0/8 My%20etcd - in", "limited"),
        ("allow tcp 2379 ALL any ALL in_eth1", "limited"),
        ("allow tcp 2379 10.0.0.5 any ALL in", "limited"),
        ("allow any any ALL any 10.0.0.0/8 in", "limited"),
        ("deny any 2379 ALL any ALL in", "limited"),
        ("deny any any ALL any 10.0.0.9 in", ""),
        ("allow tcp 2379 ALL any ALL in comment=6d\ntuple deny any any ALL any 10.0.0.9 in", "limited"),
        ("allow tcp 2379 ALL any ALL in comment=6d\ntuple deny any any ::/0 any fd00::9 in", ""),
        ("\nraw -p tcp -s 10.0.0.0/8 --dport 2379 -j ACCEPT", "limited"),
        ("limit tcp 2379 ALL any ALL in", "open"),
        ("\ndefault \"ACCEPT\"", "open"),
        ("allow tcp 2379 ALL any 10.0.0.0/8 in comment=6d", ""),
        ("allow tcp 12379 ALL any 10.0.0.0/8 in", ""),
        ("allow udp 2379 ALL any 10.0.0.0/8 in", ""),
        ("allow tcp 2379 10.0.0.0/8 any ALL out", ""),
        ("route:allow any any ALL any 10.0.0.0/8 in", ""),
        ("allow any any ALL any ALL in_lo", ""),
    ] {
        assert_eq!(verdict(&format!("mark m\ntuple {}", rules.replace("ALL", "0.0.0.0/0"))), want, "{rules}");
    }
}

#[test]
fn settings_of_firewalld_limit_a_port() {
    let host = "mark rule priority='12345'\ninterface-zone public\nsource-zone apps\n\
                service kube include service='etcd'\nservice etcd port protocol='tcp' port='2379'";
    for (settings, want) in [
        ("zone public rule SOURCE PORT accept", "limited"),
        ("zone public rule source ipset='apps' service name='kube' accept", "limited"),
        ("zone public rule SOURCE accept", "limited"),
        ("zone public rule PORT accept limit value='1/m'", "limited"),
        ("zone public rule PORT reject", "limited"),
        ("zone public rule priority='32000' SOURCE drop", "limited"),
        ("zone apps ports: 80/tcp 2379-2380/tcp", "limited"),
        ("zone apps services: ssh etcd", "limited"),
        ("zone apps target: ACCEPT", "limited"),
        ("interface-zone internal\nzone internal ports: 2379/tcp", "limited"),
        ("zone apps services: etcd\nzone public ports: 2379/tcp", "limited"),
        ("closed-zone public", "limited"),
        ("blocking-zone apps\nzone apps rule priority='12345' PORT accept", "blocklist"),
        ("policy in egress-zones: HOST\npolicy in rule SOURCE PORT accept", "limited"),
        ("zone public ports: 2379/tcp", "open"),
        ("zone public rule SOURCE drop", ""),
        ("zone public rule priority='32767' drop", ""),
        ("zone public rule SOURCE PORT log prefix='we accept it'", ""),
        ("zone public rule SOURCE service name='ssh' accept", ""),
        ("zone public rule priority='12345' SOURCE PORT accept", ""),
        ("zone docker target: ACCEPT", ""),
    ] {
        let lines = settings
            .replace("SOURCE", "family='ipv4' source address='10.0.0.0/8'")
            .replace("PORT", "port port='2379' protocol='tcp'");
        assert_eq!(verdict(&format!("{host}\n{lines}").replace('\'', "\"")), want, "{settings}");
    }
}

#[test]
fn a_rule_of_ufw_opens_a_port_if_it_admits_every_source_at_the_member() {
    for (rules, is_open) in [
        ("allow tcp 2379:2380 ALL any ALL in", true),
        ("limit any 2379 ::/0 any ::/0 in", true),
        ("allow any any ALL any ALL in_eth0", true),
        ("allow tcp 2379 10.0.0.5 any ALL in", true),
        ("allow tcp 2379 10.0.0.0/24 any ALL in", true),
        ("\ndefault \"ACCEPT\"", true),
        ("\nraw -p tcp --dport 2379 -j ACCEPT", true),
        ("deny tcp 2379 ALL any ALL in\ntuple allow tcp 2379 ::/0 any ::/0 in", true),
        ("deny tcp 2379 ALL any ALL in\ntuple allow tcp 2379 ALL any ALL in", false),
        ("deny tcp 2379 ALL any ALL in\ndefault \"ACCEPT\"", false),
        ("allow any any ALL any ALL in_docker0", false),
        ("allow tcp 2379 10.0.1.0/24 any ALL in", false),
        ("allow tcp 2379 ALL any 10.0.0.0/8 in", false),
        ("allow tcp 2379 ALL any ALL in comment=6d", false),
        ("allow tcp 22 ALL any ALL in", false),
        ("\nraw -p tcp -s 10.0.0.0/8 --dport 2379 -j ACCEPT", false),
    ] {
        let text = format!("mark m\ninterface eth0\naddress 10.0.0.5\ntuple {}", rules.replace("ALL", "0.0.0.0/0"));
        assert_eq!(Inspection(text).access(2379).opening.is_some(), is_open, "{rules}");
    }
}

#[test]
fn a_setting_of_firewalld_opens_a_port_if_it_admits_every_source_at_the_member() {
    let host = "mark rule priority='12345'\ninterface-zone public\ninterface-zone internal\nsource-zone apps";
    for (settings, is_open) in [
        ("zone internal ports: 2379/tcp", true),
        ("zone public target: ACCEPT", true),
        ("zone public rule family='ipv4' PORT accept", true),
        ("zone public rule PORT accept limit value='1/m'", true),
        ("policy in egress-zones: HOST\npolicy in ingress-zones: ANY\npolicy in ports: 2379/tcp", true),
        ("policy in egress-zones: HOST\npolicy in ingress-zones: docker\npolicy in ports: 2379/tcp", false),
        ("zone public rule family='ipv4' source address='10.0.0.0/8' PORT accept", false),
        ("zone public rule PORT reject", false),
        ("zone public rule priority='12345' PORT accept", false),
        ("zone apps ports: 2379/tcp", false),
        ("zone docker target: ACCEPT", false),
    ] {
        let text = format!("{host}\n{}", settings.replace("PORT", "port port='2379' protocol='tcp'"));
        assert_eq!(Inspection(text.replace('\'', "\"")).access(2379).opening.is_some(), is_open, "{settings}");
    }
}
