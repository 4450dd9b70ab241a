//! Verification of certificates by rustls, the TLS library that this program connects with.

use rustls::RootCertStore;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use std::sync::Arc;
use std::time::Duration;
use time::OffsetDateTime;

/// Verifies certificates against a CA: signature, validity, usages, and the CA's name constraints.
pub(super) struct Verifier {
    servers: Arc<WebPkiServerVerifier>,
    clients: Arc<dyn ClientCertVerifier>,
}

impl Verifier {
    /// Trusts these CA certificates, as etcd does.
    pub(super) fn new<'a>(trusted: impl Iterator<Item = &'a [u8]>) -> Result<Self, rustls::Error> {
        let mut roots = RootCertStore::empty();
        for der in trusted {
            roots.add(CertificateDer::from_slice(der))?;
        }
        let roots = Arc::new(roots);
        let provider = common::tls::crypto_provider();
        let general = |error: rustls::server::VerifierBuilderError| rustls::Error::General(error.to_string());
        Ok(Self {
            servers: WebPkiServerVerifier::builder_with_provider(Arc::clone(&roots), Arc::clone(&provider))
                .build()
                .map_err(general)?,
            clients: WebPkiClientVerifier::builder_with_provider(roots, provider).build().map_err(general)?,
        })
    }

    /// Verifies `leaf` as the certificate of a client and, with `is_server`, as that of the server `localhost`, a name
    /// in the certificates of all members.
    pub(super) fn verify(
        &self,
        leaf: &[u8],
        intermediates: &[Vec<u8>],
        is_server: bool,
        now: OffsetDateTime,
    ) -> Result<(), rustls::Error> {
        let leaf = CertificateDer::from_slice(leaf);
        let intermediates: Vec<_> = intermediates.iter().map(|der| CertificateDer::from_slice(der)).collect();
        let now = unix_time(now)?;
        self.clients.verify_client_cert(&leaf, &intermediates, now)?;
        if is_server {
            let name = ServerName::try_from("localhost").map_err(|error| rustls::Error::General(error.to_string()))?;
            self.servers.verify_server_cert(&leaf, &intermediates, &name, &[], now)?;
        }
        Ok(())
    }

    /// Verifies a certificate only as that of a server, whatever its names.
    pub(super) fn verify_server(
        &self,
        leaf: &[u8],
        intermediates: &[Vec<u8>],
        now: OffsetDateTime,
    ) -> Result<(), rustls::Error> {
        use rustls::CertificateError::{NotValidForName, NotValidForNameContext};
        let intermediates: Vec<_> = intermediates.iter().map(|der| CertificateDer::from_slice(der)).collect();
        let name = ServerName::from(std::net::IpAddr::from(std::net::Ipv4Addr::LOCALHOST));
        match self.servers.verify_server_cert(
            &CertificateDer::from_slice(leaf),
            &intermediates,
            &name,
            &[],
            unix_time(now)?,
        ) {
            // The names are checked last.
            Ok(_) | Err(rustls::Error::InvalidCertificate(NotValidForName | NotValidForNameContext { .. })) => Ok(()),
            Err(error) => Err(error),
        }
    }
}

fn unix_time(time: OffsetDateTime) -> Result<UnixTime, rustls::Error> {
    let seconds = u64::try_from(time.unix_timestamp()).map_err(|_| rustls::Error::FailedToGetCurrentTime)?;
    Ok(UnixTime::since_unix_epoch(Duration::from_secs(seconds)))
}
