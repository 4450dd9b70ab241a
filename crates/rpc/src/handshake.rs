//! A TLS handshake that accepts any server certificate, in order to examine it and to find out whether the member
//! accepts the client.

use crate::Access;
use etcd::api::{Admission, CallError};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::{self, PemObject as _};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, Error, ProtocolVersion, SignatureScheme};
use std::io;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

/// A request that client ports and peer ports answer. In TLS 1.3 the server verifies the client certificate after the
/// handshake, so only an answer shows that it was accepted.
const REQUEST: &str = "GET /version HTTP/1.0\r\n";

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Handshake {
    /// The server's certificates in DER format, its own first.
    pub chain: Vec<Vec<u8>>,
    /// The TLS version, such as `1.3`, if the handshake succeeded.
    pub version: Option<&'static str>,
    pub admission: Admission,
}

/// Does a handshake over `stream` with the server at `address`, with the certificate of `access` or without one.
/// `padding` is the number of additional bytes in the request that follows.
///
/// # Errors
/// The server sent no certificate: it does not speak TLS, closed the connection, or did not answer within `limit`.
pub async fn probe<S>(
    stream: S,
    address: &str,
    access: Option<&Access>,
    padding: usize,
    limit: Duration,
) -> Result<Handshake, CallError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let provider = common::tls::crypto_provider();
    let recorder = Arc::new(Recorder { provider, chain: OnceLock::new() });
    let config = config(&recorder, access).map_err(|error| CallError::Tls(error.to_string()))?;
    let name = ServerName::try_from(address.to_owned()).map_err(|error| CallError::Tls(error.to_string()))?;
    let connecting = TlsConnector::from(Arc::new(config)).connect(name, stream);
    let timeout = |call| CallError::Timeout { call, limit };
    let connected = tokio::time::timeout(limit, connecting).await.map_err(|_| timeout("TLS handshake"))?;
    let chain = recorder.chain.get().cloned().unwrap_or_default();
    let mut stream = match connected {
        Ok(stream) => stream,
        Err(error) if chain.is_empty() => return Err(CallError::Tls(describe(&error))),
        Err(error) => {
            // In TLS 1.2 the server verifies the client certificate within the handshake.
            let is_ours = tls_error(&error).is_some_and(|error| !matches!(error, Error::AlertReceived(_)));
            let admission = if is_ours { Admission::Unknown } else { Admission::Refused };
            return Ok(Handshake { chain, version: None, admission: admission(describe(&error)) });
        }
    };
    let version = stream.get_ref().1.protocol_version().map(|version| match version {
        ProtocolVersion::TLSv1_3 => "1.3",
        ProtocolVersion::TLSv1_2 => "1.2",
        _ => "?",
    });
    let request = async {
        let request = format!("{REQUEST}X-Padding: {:.>padding$}\r\n\r\n", "");
        stream.write_all(request.as_bytes()).await?;
        stream.flush().await?;
        stream.read(&mut [0]).await
    };
    let admission = match tokio::time::timeout(limit, request).await.map_err(|_| timeout("GET /version"))? {
        Ok(0) => Admission::Refused("it closed the connection".to_owned()),
        Ok(_) => Admission::Granted,
        Err(error) => Admission::Refused(describe(&error)),
    };
    Ok(Handshake { chain, version, admission })
}

/// Opens a TLS connection over `stream` with the certificate of `access`, whatever certificate the server has.
pub(super) async fn connect_unverified<S: AsyncRead + AsyncWrite + Unpin>(
    stream: S,
    address: &str,
    access: Option<&Access>,
) -> Result<TlsStream<S>, CallError> {
    let provider = common::tls::crypto_provider();
    let recorder = Arc::new(Recorder { provider, chain: OnceLock::new() });
    let config = config(&recorder, access).map_err(|error| CallError::Tls(error.to_string()))?;
    let name = ServerName::try_from(address.to_owned()).map_err(|error| CallError::Tls(error.to_string()))?;
    TlsConnector::from(Arc::new(config)).connect(name, stream).await.map_err(|error| CallError::Tls(describe(&error)))
}

fn config(recorder: &Arc<Recorder>, access: Option<&Access>) -> Result<ClientConfig, Error> {
    let builder =
        ClientConfig::builder_with_provider(recorder.provider.clone()).with_safe_default_protocol_versions()?;
    let builder = builder.dangerous().with_custom_certificate_verifier(recorder.clone());
    let Some(access) = access.filter(|access| !access.certificate.is_empty()) else {
        return Ok(builder.with_no_client_auth());
    };
    let invalid = |error: pem::Error| Error::General(error.to_string());
    let chain = CertificateDer::pem_slice_iter(access.certificate.as_bytes());
    let chain = chain.collect::<Result<Vec<_>, _>>().map_err(invalid)?;
    let key = PrivateKeyDer::from_pem_slice(access.key.as_bytes()).map_err(invalid)?;
    builder.with_client_auth_cert(chain, key)
}

fn tls_error(error: &io::Error) -> Option<&Error> {
    error.get_ref()?.downcast_ref()
}

fn describe(error: &io::Error) -> String {
    match tls_error(error) {
        Some(Error::InvalidMessage(_)) => "the server does not speak TLS".to_owned(),
        Some(Error::AlertReceived(alert)) => format!("it sent the alert `{alert:?}`"),
        Some(error) => error.to_string(),
        None if error.kind() == io::ErrorKind::UnexpectedEof => "it closed the connection".to_owned(),
        None => error.to_string(),
    }
}

/// Accepts any certificate, and records it. It still checks that the server has the key of the certificate.
#[derive(Debug)]
struct Recorder {
    provider: Arc<CryptoProvider>,
    chain: OnceLock<Vec<Vec<u8>>>,
}

impl ServerCertVerifier for Recorder {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let chain = std::iter::once(leaf).chain(intermediates);
        self.chain.get_or_init(|| chain.map(|certificate| certificate.to_vec()).collect());
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signed, &self.provider.signature_verification_algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signed, &self.provider.signature_verification_algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}
