//! The keys for clusters that differ from those that etcd-ha would set up.

use super::checker::Checker;
use crate::host::Supervisor;
use crate::inventory::model::Adopted;
use crate::inventory::tls::{CertificateFiles, Tls};
use crate::inventory::{rules, schema};
use crate::yaml::{At, Field, Texts};
use common::storage::SecretSource;
use common::words::quoted;

impl Checker<'_> {
    pub(super) fn adopted(&mut self, written: Field<schema::Adopted>) -> Option<Adopted> {
        let At { value: written, span } = written.at?;
        let id = written.cluster_id.required("cluster_id", &span, self.problems);
        let cluster_id = id.value.parse().ok();
        if cluster_id.is_none() && !id.value.is_empty() {
            let help = "up to 16 hexadecimal digits, as `etcd-ha adopt` writes them";
            self.refuse(&id.span, format!("{} is not the ID of a cluster", quoted(&id.value)), help);
        }
        let read_only = written.read_only.value().unwrap_or_default();
        let supervisor = match written.managed_by.value() {
            Some(schema::Manager::Kubeadm) if !read_only => Supervisor::Kubelet,
            _ => Supervisor::OwnUnit,
        };
        Some(Adopted { cluster_id: cluster_id?, read_only, unread: false, supervisor })
    }

    pub(super) fn auth(&mut self, written: Field<schema::Auth>) -> Option<(String, SecretSource)> {
        let At { value: written, span } = written.at?;
        let is_given = written.password.at.is_some();
        if written.enabled.at.is_some() && written.user.at.is_none() && !is_given {
            return None;
        }
        let At { value: secret, span } = written.password.required("password", &span, self.problems);
        let password = is_given.then(|| self.secret(&secret.file, &secret.command, &span))??;
        Some((written.user.value().unwrap_or_else(|| "root".to_owned()), password))
    }

    pub(super) fn tls(&mut self, written: &schema::Tls, files: Field<schema::Certificates>) -> Tls {
        Tls {
            clients: written.clients.clone().value().unwrap_or_default(),
            peers: written.peers.clone().value().unwrap_or_default(),
            client_certificates: written.client_certificates.clone().value().unwrap_or_default(),
            files: files.at.map(|files| self.certificate_files(files)),
            prepares_peers: false,
        }
    }

    fn certificate_files(&mut self, At { value: files, span }: At<schema::Certificates>) -> CertificateFiles {
        if files.peer_cert.at.is_some() != files.peer_key.at.is_some() {
            self.refuse(&span, "`peer_cert` and `peer_key` belong together", "give both, or neither");
        }
        let required = [("ca", files.ca), ("cert", files.cert), ("key", files.key)];
        let [ca, cert, key] = required.map(|(name, path)| path.required(name, &span, self.problems));
        let optional = [(files.peer_ca, &ca), (files.peer_cert, &cert), (files.peer_key, &key)];
        for path in [&ca, &cert, &key].into_iter().chain(optional.iter().flat_map(|(path, _)| &path.at)) {
            self.check(path, rules::remote_path);
        }
        let [peer_ca, peer_cert, peer_key] =
            optional.map(|(path, same)| path.value().unwrap_or_else(|| same.value.clone()));
        CertificateFiles { ca: ca.value, cert: cert.value, key: key.value, peer_ca, peer_cert, peer_key }
    }

    pub(super) fn unit_lines(&mut self, written: Option<&At<Texts>>) -> Vec<String> {
        let lines = written.into_iter().flat_map(|lines| &lines.value.0);
        lines.inspect(|line| self.check(line, rules::unit_line)).map(|line| line.value.clone()).collect()
    }
}
