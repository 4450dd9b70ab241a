//! The contents of a certificate, for users.

use super::leaf;
use super::validity::{expires_soon, period, signed};
use serde::Serialize;
use time::OffsetDateTime;
use x509_parser::certificate::X509Certificate;

/// The contents of a certificate.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Details {
    pub subject: String,
    /// The subject alternative names.
    pub names: Vec<String>,
    pub issuer: String,
    /// The serial number, in hexadecimal as OpenSSL writes it.
    pub serial: String,
    #[serde(with = "time::serde::rfc3339")]
    pub not_before: OffsetDateTime,
    #[serde(with = "time::serde::rfc3339")]
    pub not_after: OffsetDateTime,
    /// Whole days, rounded down; negative once it has expired.
    pub days_left: i64,
}

impl Details {
    pub(super) fn new(certificate: &X509Certificate<'_>, now: OffsetDateTime) -> Result<Self, String> {
        let (not_before, not_after) = period(certificate);
        Ok(Self {
            subject: certificate.subject().to_string(),
            names: leaf::names(certificate)?.iter().map(ToString::to_string).collect(),
            issuer: certificate.issuer().to_string(),
            serial: serial(certificate),
            not_before,
            not_after,
            days_left: (not_after - now).whole_seconds().div_euclid(86_400),
        })
    }

    /// Whether it expires within `renew_before` or, if its whole validity period is short, is in its last third.
    #[must_use]
    pub fn expires_soon(&self, renew_before: std::time::Duration, now: OffsetDateTime) -> bool {
        now < self.not_after && expires_soon(self.not_before, self.not_after, signed(renew_before), now)
    }
}

pub(super) fn serial(certificate: &X509Certificate<'_>) -> String {
    hexadecimal(certificate.raw_serial())
}

/// A number in DER has a zero before a first byte that would otherwise make it negative. OpenSSL does not print it.
pub(super) fn hexadecimal(der: &[u8]) -> String {
    data_encoding::HEXUPPER.encode(der.strip_prefix(&[0]).filter(|rest| !rest.is_empty()).unwrap_or(der))
}

#[cfg(test)]
mod tests {
    #[test]
    fn serial_numbers_as_openssl_prints_them() {
        for (der, expected) in [(&[0, 0x9f, 1][..], "9F01"), (&[0x1f, 0], "1F00"), (&[0], "00")] {
            assert_eq!(super::hexadecimal(der), expected);
        }
    }
}
