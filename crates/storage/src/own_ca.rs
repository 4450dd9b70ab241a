//! TLS to a server whose CA the user names. As in the members' curl, that may be the server's own certificate, for which
//! `ureq` has no setting. Its interface for connectors can change with a minor version.

use crate::secret::read_secret;
use crate::{SecretSource, StorageError};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{
    CertificateError, ClientConfig, ClientConnection, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
    StreamOwned,
};
use std::io::{self, Read as _, Write as _};
use std::path::Path;
use std::sync::Arc;
use ureq::unversioned::resolver::DefaultResolver;
use ureq::unversioned::transport::{
    Buffers, ConnectProxyConnector, ConnectionDetails, Connector, LazyBuffers, NextTimeout, SocksConnector,
    TcpConnector, Transport, TransportAdapter,
};

/// An agent that trusts the certificates in this file, and no others.
pub(crate) fn agent(config: ureq::config::Config, ca: &Path) -> Result<ureq::Agent, StorageError> {
    let text = read_secret(&SecretSource::File(ca.to_owned()))?;
    let listed: Vec<_> = CertificateDer::pem_slice_iter(text.as_bytes()).flatten().collect();
    let (mut roots, provider) = (RootCertStore::empty(), common::tls::crypto_provider());
    roots.add_parsable_certificates(listed.clone());
    let unusable = || StorageError::Settings(format!("`{}` has no certificate in PEM form", ca.display()));
    let usual =
        WebPkiServerVerifier::builder_with_provider(roots.into(), provider.clone()).build().map_err(|_| unusable())?;
    let tls = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(io::Error::other)?;
    let tls =
        tls.dangerous().with_custom_certificate_verifier(Arc::new(Verifier { usual, listed })).with_no_client_auth();
    let plain =
        ().chain(SocksConnector::default()).chain(ConnectProxyConnector::default()).chain(TcpConnector::default());
    Ok(ureq::Agent::with_parts(config, plain.chain(Tls(tls.into())), DefaultResolver::default()))
}

#[derive(Debug)]
struct Verifier {
    usual: Arc<WebPkiServerVerifier>,
    listed: Vec<CertificateDer<'static>>,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let is_listed = self.listed.iter().any(|listed| listed == leaf);
        let verified = match self.usual.verify_server_cert(leaf, intermediates, name, ocsp, now) {
            // The certificate is marked as a CA, or its issuer is missing. Its dates are checked before both.
            Err(Error::InvalidCertificate(CertificateError::Other(_) | CertificateError::UnknownIssuer))
                if is_listed =>
            {
                verify_server_name(&leaf.try_into()?, name)
            }
            verified => verified.map(drop),
        };
        match verified {
            // It has only a common name.
            Err(Error::InvalidCertificate(CertificateError::NotValidForNameContext { presented, .. }))
                if is_listed && presented.is_empty() => {}
            verified => verified?,
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.usual.verify_tls12_signature(message, leaf, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.usual.verify_tls13_signature(message, leaf, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.usual.supported_verify_schemes()
    }
}

#[derive(Debug)]
struct Tls(Arc<ClientConfig>);

impl<Plain: Transport> Connector<Plain> for Tls {
    type Out = Box<dyn Transport>;

    fn connect(&self, to: &ConnectionDetails<'_>, plain: Option<Plain>) -> Result<Option<Self::Out>, ureq::Error> {
        let plain = match plain {
            Some(plain) if to.needs_tls() && !plain.is_tls() => plain.boxed(),
            other => return Ok(other.map(Transport::boxed)),
        };
        let host = to.uri.host().unwrap_or_default().trim_matches(['[', ']']).to_owned();
        let client = ClientConnection::new(self.0.clone(), host.try_into().map_err(io::Error::other)?)?;
        let mut tls = StreamOwned::new(client, TransportAdapter::new(plain, to.current_time.clone()));
        tls.sock.set_timeout(to.timeout);
        tls.conn.complete_io(&mut tls.sock)?;
        Ok(Some(Box::new(Encrypted {
            tls,
            data: LazyBuffers::new(to.config.input_buffer_size(), to.config.output_buffer_size()),
        })))
    }
}

struct Encrypted {
    tls: StreamOwned<ClientConnection, TransportAdapter>,
    data: LazyBuffers,
}

impl std::fmt::Debug for Encrypted {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.tls.conn.fmt(f)
    }
}

impl Transport for Encrypted {
    fn is_tls(&self) -> bool {
        true
    }

    fn is_open(&mut self) -> bool {
        self.tls.sock.get_mut().is_open()
    }

    fn buffers(&mut self) -> &mut dyn Buffers {
        &mut self.data
    }

    fn transmit_output(&mut self, length: usize, limit: NextTimeout) -> Result<(), ureq::Error> {
        self.tls.sock.set_timeout(limit);
        Ok(self.tls.write_all(&self.data.output()[..length]).and_then(|()| self.tls.flush())?)
    }

    fn await_input(&mut self, limit: NextTimeout) -> Result<bool, ureq::Error> {
        self.tls.sock.set_timeout(limit);
        let length = self.tls.read(self.data.input_append_buf())?;
        self.data.input_appended(length);
        Ok(length != 0)
    }
}
