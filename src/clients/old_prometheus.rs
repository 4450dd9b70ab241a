//! The output of `etcd-ha prometheus`, the old spelling of `connect prometheus`. It names the files of the PKI folder, issues no
//! certificate, and has rules for one cluster. Its comments stay as they are too, because users generate files from it.

use model::cluster::health::quorum;
use model::inventory::Inventory;
use report::wrap;

const RULES: &str = include_str!("old-prometheus-rules.yaml");

/// The name of a cluster needs no quoting.
pub fn rules(inventory: &Inventory) -> String {
    let members = inventory.hosts.len();
    RULES
        .replace("{MEMBERS}", &members.to_string())
        .replace("{QUORUM}", &quorum(members).to_string())
        .replace("{CLUSTER}", &inventory.cluster)
}

/// The comment before the scrape job, and the paths of CA, certificate and key as YAML.
///
/// With `tls`, Prometheus uses the client certificate `prometheus` if there is one, and otherwise the administrator's.
pub fn comment_and_files(inventory: &Inventory, tls: bool) -> (String, Option<[String; 3]>) {
    let alerts: Vec<&str> = RULES.lines().filter_map(|line| line.trim().strip_prefix("- alert: ")).collect();
    let about = format!(
        "For prometheus.yml: the members of the etcd cluster {}. Alerts to go with it, by the names that etcd's own \
         collection gives them: {}. `etcd-ha prometheus --rules` prints them for a file that `rule_files` names.",
        inventory.cluster,
        alerts.join(", ")
    );
    let mut text: String = wrap(&about, 98).iter().map(|line| format!("# {line}\n")).collect();
    if !tls {
        return (text, None);
    }
    text += "# The files are those on this machine; Prometheus needs copies that only it can read.\n";
    let dir = std::path::absolute(&inventory.pki.dir).unwrap_or_else(|_| inventory.pki.dir.clone());
    let name = if dir.join("clients/prometheus.pem").exists() {
        "clients/prometheus"
    } else {
        text += &format!(
            "# This is the admin's certificate, with which everything may be done. Make one for Prometheus alone, and\n\
             # print this anew: etcd-ha certs issue --name prometheus --client -i {}\n",
            inventory.path.display()
        );
        "admin"
    };
    let files = ["ca.pem".to_owned(), format!("{name}.pem"), format!("{name}-key.pem")];
    let files = files.map(|file| serde_json::Value::from(dir.join(file).display().to_string()).to_string());
    (text, Some(files))
}
