//! `stage_config`: uploads configuration, certificates and unit as a new generation, beside the active one.

use super::certificates::same_trust;
use crate::tasks::scripts::StageConfigScript;
use crate::tasks::{Decision, HostTask, TaskContext};
use bytes::Bytes;
use diagnosis::refusal::CertificateObstacle;
use hosts::fleet::TaskError;
use hosts::host::Script;
use model::cluster::{Change, HostNode, Needs};
use model::desired::Desired;
use model::desired::config::REVOCATION_OPTIONS;
use model::host::USER;
use serde::Deserialize;
use zeroize::Zeroizing;

/// Upload configuration, certificates and unit, beside the active ones.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StageConfig {}

impl HostTask for StageConfig {
    fn needs(&self) -> Needs {
        Needs { desired: true, pki: true, ..Needs::default() }
    }

    /// Finds an own revocation list in PEM, which etcd reads only before 3.6.
    fn probe(&self, node: &HostNode<'_>) -> Option<String> {
        let lists = REVOCATION_OPTIONS.iter().filter_map(|option| node.host.settings.get(*option));
        let lists: String = lists.map(|path| format!(" {}", common::shell::quote(path))).collect();
        (node.cluster.inventory.version.minor >= 6 && !lists.is_empty())
            .then(|| format!("timeout 5 grep -q 'BEGIN X509 CRL' --{lists}"))
    }

    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        let desired = node.desired()?;
        if node.probe == Some(0) {
            return Err(TaskError::refused(CertificateObstacle::RevocationListInPem));
        }
        if let Some(ca) = desired.certificates.iter().find(|file| file.name == "ca.pem")
            && node.host.kept_certificates.is_none()
        {
            let ca = String::from_utf8_lossy(&ca.content);
            same_trust(node.host, node.facts, &ca, node.cluster.local.pki.as_ref().required()?)?;
        }
        if node.facts.config.generations.contains_key(&desired.generation_on(node.host, node.facts)) {
            return Ok(Decision::Nothing);
        }
        Ok(Decision::routine(Change::Stage, "stage configuration, certificates and unit"))
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        // A playbook may lack the task that issues the certificates.
        if node.host.kept_certificates.is_none() {
            let pki = context.fleet.controller.pki().await?;
            if pki.members_await_signature() {
                pki.require_signed()?;
            }
        }
        let desired = node.desired()?;
        let (text, data) = script(node, desired);
        context.run(Script::new("stage the configuration", &text).with_bytes(data)).await
    }
}

/// The script, and its input: the contents of all files. The script itself never contains keys.
pub(crate) fn script(node: &HostNode<'_>, desired: &Desired) -> (String, Bytes) {
    let texts = [("etcd.conf", &desired.environment), ("etcd.service", &desired.unit)];
    let texts = texts.map(|(name, text)| (name.to_owned(), text.as_bytes(), 0o644, "root:root".to_owned()));
    let certificates = desired
        .certificates
        .iter()
        .filter(|file| file.source.is_none())
        .map(|file| (format!("ssl/{}", file.name), file.content.as_slice(), file.mode, format!("{USER}:{USER}")));
    let files: Vec<_> = texts.into_iter().chain(certificates).collect();
    // It has its final size from the start, since growing would leave copies of the keys in memory.
    let mut data = Zeroizing::new(Vec::with_capacity(files.iter().map(|(_, content, ..)| content.len()).sum()));
    let mut list = String::new();
    for (name, content, mode, owner) in &files {
        list += &format!("{} {mode:o} {owner} {name}\n", content.len());
        data.extend_from_slice(content);
    }
    let copies = desired.certificates.iter().filter_map(|file| {
        Some(format!("{} {:o} {USER}:{USER} ssl/{} {}\n", file.sha256, file.mode, file.name, file.source.as_ref()?))
    });
    let script = StageConfigScript {
        config: &node.host.paths.config,
        generation: &desired.generation_on(node.host, node.facts),
        release: &desired.release_folder(node.host, node.facts),
        files: &list,
        copies: &copies.collect::<String>(),
    };
    let text = script.text();
    (text, Bytes::from_owner(data))
}
