//! Renews the certificates of adopted members in their files. etcd reads those at each handshake, so no member has to restart.

use crate::fleet::{Fleet, TaskError};
use crate::host::Script;
use diagnosis::refusal::CertificateObstacle;
use model::cluster::adopted::leaves;
use model::host::{ENTER, with_parameters};
use model::inventory::Host;
use std::sync::Arc;
use time::OffsetDateTime;
use zeroize::Zeroizing;

impl Fleet {
    /// The CA files on the hosts that have a key beside them, each with that key. The keys are only kept in memory.
    async fn found_authorities(&self) -> Result<Vec<(String, Zeroizing<String>)>, TaskError> {
        let mut found: Vec<(String, Zeroizing<String>)> = Vec::new();
        for (host, facts) in self.observed_hosts().await {
            for (name, path) in host.tls.files.iter().flat_map(|files| files.by_name()) {
                let Some((ca, key)) = facts.tls.sources.get(name).zip(facts.tls.ca_keys.get(path)) else {
                    continue;
                };
                if found.iter().any(|(known, key)| {
                    pki::is_key_of(key, &ca.certificates, self.started) && *known == ca.certificates
                }) {
                    continue;
                }
                let text =
                    with_parameters(&[("FILE", key)], &[ENTER, "read_file \"$FILE\" | head -c 65536\n"].concat());
                let key = Zeroizing::new(
                    self.connection(host)
                        .await?
                        .run(Script::read_only("read the CA key", &text).printing_secrets())
                        .await?,
                );
                found.push((ca.certificates.clone(), String::from_utf8_lossy(&key).into_owned().into()));
            }
        }
        Ok(found)
    }

    /// Signs the certificates on all observed hosts again, and then writes them.
    ///
    /// # Errors
    /// There is no key for one of them, and nothing was written; or a host failed.
    pub async fn renew_found_certificates(&self) -> Result<(), TaskError> {
        let (found, settings) = (Arc::new(self.found_authorities().await?), self.inventory.pki.clone());
        let signers = self
            .controller
            .with_passphrase(move |passphrase| {
                pki::Signers::new(&settings, &found, passphrase, OffsetDateTime::now_utc())
            })
            .await?;
        let (hosts, mut scripts) = (self.observed_hosts().await, Vec::new());
        for (host, facts) in &hosts {
            for (path, text) in leaves(host, facts) {
                match signers.renewed(text) {
                    Some(renewed) => scripts.push((*host, script(host, path, &renewed))),
                    // The peers may have a CA of their own.
                    None if pki::not_after(text).is_some_and(|end| end > self.started) => {
                        self.warn(&host.name, format!("`{path}` is not renewed: no key of its CA was found"));
                    }
                    None => {
                        return Err(TaskError::refused(CertificateObstacle::NoIssuerKey {
                            path: path.to_string(),
                            host: host.name.clone(),
                        }));
                    }
                }
            }
        }
        for (host, text) in scripts {
            let connection = self.connection(host).await?;
            self.count_write();
            connection.run(Script::new("renew a certificate", &text)).await?;
            self.forget(host).await;
        }
        if let Some((host, _)) = hosts.first() {
            self.warn(
                &host.name,
                "only the members' certificates are renewed; those of clients may expire at the same time".to_owned(),
            );
        }
        Ok(signers.renew_admin()?)
    }
}

fn script(host: &Host, path: &str, renewed: &str) -> String {
    with_parameters(
        &[("FILE", &path), ("CERTIFICATE", &renewed), ("CONFIG", &host.paths.config)],
        &[ENTER, include_str!("found_certificates.sh")].concat(),
    )
}
