//! The source of the binaries, and the certificates.

use super::checker::{Checker, HOUR};
use crate::inventory::values::{PathOrSecret, ReleaseDigest, Time};
use crate::inventory::{rules, schema};
use crate::yaml::{At, Field};
use common::release::{Arch, OFFICIAL, Source};
use common::storage::SecretSource;
use common::units::show_duration;
use common::words::quoted;
use pki::KeyCommand;
use semver::Version;
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

/// Ten years. Many clusters run for years without renewing certificates.
const LIFETIME: Duration = Duration::from_secs(87_600 * 3600);
/// A hundred years. Certificates cannot be valid after the year 9999 (RFC 5280, 4.1.2.5).
const MAX_LIFETIME: Duration = Duration::from_secs(100 * 8766 * 3600);
const RENEW_BEFORE: Duration = Duration::from_secs(30 * 24 * 3600);

impl Checker<'_> {
    /// Returns the source of the binaries, and the digests of archives by version.
    pub(super) fn release(
        &mut self,
        written: &schema::Release,
        version: &Version,
    ) -> (Source, BTreeMap<Version, BTreeMap<Arch, String>>) {
        let sources = [("url", &written.url), ("archive", &written.archive), ("binaries", &written.binaries)];
        let sources: Vec<_> = sources.into_iter().filter_map(|(key, value)| Some((key, value.at.as_ref()?))).collect();
        if let [(first, _), (second, at), ..] = sources.as_slice() {
            let message = format!("`release.{first}` and `release.{second}` are both given");
            self.refuse(&at.span, message, "use exactly one of `url`, `archive` and `binaries`");
        }
        if let (Some(_), Some(digests)) = (&written.binaries.at, &written.sha256.at) {
            let message = "`release.sha256` is for archives, and `release.binaries` is a folder";
            self.refuse(&digests.span, message, "leave it out, or use `archive`");
        }
        let (mut sha256, mut versions) = (BTreeMap::new(), BTreeMap::new());
        for (key, digest) in written.sha256.at.iter().flat_map(|digests| &digests.value.0) {
            match (&digest.value, Version::parse(&key.value)) {
                (ReleaseDigest::Archive(text), Err(_)) => {
                    sha256.extend(self.digest(key, &At::new(text.clone(), digest.span.clone())));
                }
                (ReleaseDigest::Version(archs), Ok(version)) => {
                    let digests = archs.iter().filter_map(|(arch, digest)| self.digest(arch, digest)).collect();
                    versions.insert(version, digests);
                }
                (ReleaseDigest::Archive(_), Ok(_)) | (ReleaseDigest::Version(_), Err(_)) => {
                    let help = "write `amd64: …`, or by version `3.6.18: { amd64: … }`";
                    self.refuse(&key.span, format!("{} has the wrong type of value", quoted(&key.value)), help);
                }
            }
        }
        let source = match sources.first() {
            Some(("url", url)) => {
                self.check(url, rules::release_url);
                if url.value.starts_with("http://") && sha256.is_empty() && !versions.contains_key(version) {
                    let warning = "`release.url` and the SHA256SUMS beside it are fetched without TLS; set `release.sha256` to detect a manipulated archive";
                    self.warn(warning.to_owned());
                }
                Source::Url { template: url.value.clone(), sha256 }
            }
            Some(("archive", archive)) => {
                self.check(archive, rules::placeholders);
                Source::Archive { path: self.local_path(archive), sha256 }
            }
            Some((_, binaries)) => Source::Binaries(self.local_path(binaries)),
            None => Source::Url { template: OFFICIAL.to_owned(), sha256 },
        };
        (source, versions)
    }

    fn digest(&mut self, arch: &At<String>, digest: &At<String>) -> Option<(Arch, String)> {
        self.check(digest, rules::digest);
        let known = Arch::ALL.into_iter().find(|known| known.as_str() == arch.value);
        if known.is_none() {
            let message = format!("unknown architecture {}", quoted(&arch.value));
            self.refuse(&arch.span, message, "use `amd64` or `arm64`");
        }
        Some((known?, digest.value.to_ascii_lowercase()))
    }

    /// Returns where `pki.ca_key` comes from. `None` if the inventory lacks that key, or its value is wrong.
    fn find_source_of_ca_key(&mut self, written: &Field<PathOrSecret>) -> Option<SecretSource> {
        let At { value, span } = written.at.as_ref()?;
        match value {
            PathOrSecret::Path(path) => Some(SecretSource::File(self.local_path(&At::new(path.clone(), span.clone())))),
            PathOrSecret::Secret(secret) => self.secret(&secret.file, &secret.command, span),
        }
    }

    pub(super) fn pki(&mut self, written: &schema::Pki, path: &Path) -> pki::Settings {
        let (cert, key) = (&written.ca_cert, &written.ca_key);
        let cert_place = ("ca_cert", cert.at.as_ref().map(|at| &at.span));
        let key_place = ("ca_key", key.at.as_ref().map(|at| &at.span));
        for (given, missing) in [(cert_place, key_place), (key_place, cert_place)] {
            if let (Some(span), None) = (given.1, missing.1) {
                let message = format!("`pki.{}` is given without `pki.{}`", given.0, missing.0);
                self.refuse(span, message, "etcd-ha needs both to issue the members' certificates");
            }
        }
        let subject = written.subject.clone().value().unwrap_or_default();
        for (field, max) in [(&subject.state, 128), (&subject.locality, 128), (&subject.organization, 64)] {
            if let Some(field) = &field.at {
                self.check(field, |value| rules::subject_field(value, max));
            }
        }
        if let Some(country) = &subject.country.at {
            self.check(country, rules::country);
        }
        let time = |field: &Field<Time>, default| field.at.as_ref().map_or(default, |at| at.value.0);
        let ca_lifetime = time(&written.ca_lifetime, LIFETIME);
        // Certificates cannot outlive their CA.
        let leaf_lifetime = time(&written.leaf_lifetime, LIFETIME.min(ca_lifetime));
        let renew_before = time(&written.renew_before, RENEW_BEFORE);
        let range = HOUR..=MAX_LIFETIME;
        let help = "from 1h to 876600h (a hundred years)";
        self.check_time("pki.ca_lifetime", written.ca_lifetime.at.as_ref(), &range, help);
        self.check_time("pki.leaf_lifetime", written.leaf_lifetime.at.as_ref(), &range, help);
        let (ca, leaf, renewal) =
            (show_duration(ca_lifetime), show_duration(leaf_lifetime), show_duration(renew_before));
        if let Some(at) = &written.leaf_lifetime.at
            && cert.at.is_none()
            && leaf_lifetime > ca_lifetime
        {
            let message = format!("`pki.leaf_lifetime` of {leaf} is longer than the CA's {ca}");
            self.refuse(&at.span, message, "a certificate is not valid after its CA has expired");
        }
        let lifetime = written.leaf_lifetime.or(&written.ca_lifetime);
        if let Some(at) = written.renew_before.at.as_ref().or(lifetime)
            && renew_before >= leaf_lifetime
        {
            let message = format!("certificates are valid for {leaf} and renewed {renewal} before they expire");
            let help =
                "every run would renew all certificates: make `pki.renew_before` shorter than `pki.leaf_lifetime`";
            self.refuse(&at.span, message, help);
        }
        let (key_path, key_command) = match self.find_source_of_ca_key(key) {
            Some(SecretSource::File(path)) => (Some(path), None),
            Some(SecretSource::Command(command)) => {
                (Some(KeyCommand::LABEL.into()), Some(KeyCommand::from_shell_line(command)))
            }
            None => (None, None),
        };
        pki::Settings {
            dir: self.optional_path(&written.dir).unwrap_or_else(|| path.with_extension("pki")),
            external_ca: self.optional_path(cert).zip(key_path),
            key_command,
            key_is_optional: false,
            encrypt_ca_key: written.encrypt_ca_key.clone().value().unwrap_or_default(),
            key: written.key.clone().value().unwrap_or_default(),
            subject: pki::Subject {
                country: subject.country.value(),
                state: subject.state.value(),
                locality: subject.locality.value(),
                organization: subject.organization.value(),
            },
            ca_lifetime,
            leaf_lifetime,
            renew_before,
        }
    }
}
