//! A client certificate as PKCS#12 (RFC 7292), for Java, browsers and Windows.

use super::client::ClientCertificate;
use super::error::PkiError;
use super::pem;
use p12_keystore::{Certificate, KeyStore, KeyStoreEntry, PrivateKey, PrivateKeyChain};
use zeroize::Zeroizing;

/// Certificate, key and CA, encrypted with AES-256. `password` may be empty.
///
/// # Errors
/// If the key or a certificate cannot be encoded.
pub fn pkcs12(client: &ClientCertificate, password: &str) -> Result<Zeroizing<Vec<u8>>, PkiError> {
    let name = client.name.to_string();
    let encode = || -> Result<Vec<u8>, Box<dyn std::error::Error>> {
        let blocks = pem::blocks(client.pair.key.expose())?;
        let key = PrivateKey::from_der(&blocks.first().ok_or("it has no key")?.der)?;
        let chain = [pem::certificates(&client.pair.certificate)?, pem::certificates(&client.ca)?].concat();
        let chain = chain.iter().map(|der| Certificate::from_der(der)).collect::<Result<Vec<_>, _>>()?;
        let mut store = KeyStore::new();
        store.add_entry(&name, KeyStoreEntry::PrivateKeyChain(PrivateKeyChain::new(name.as_str(), key, chain)));
        Ok(store.writer(password).write()?)
    };
    encode().map(Zeroizing::new).map_err(|error| PkiError::Pkcs12 { name: name.clone(), reason: error.to_string() })
}
