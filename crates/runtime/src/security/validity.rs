//! Checks the certificate of a node in the way that other nodes will.

use super::{Loaded, tls};
use rcgen::date_time_ymd;
use rustls::{
    CertificateError, Error, client::verify_server_cert_signed_by_trust_anchor, crypto::aws_lc_rs,
    pki_types::UnixTime, server::ParsedCertificate, sign::CertifiedKey,
};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Checks that a node can dial and answer with this certificate now.
pub(super) fn check_node(loaded: &Loaded) -> Result<(), Error> {
    verify_as_server(loaded, UnixTime::now())?;
    verify_as_client(loaded)?;

    let provider = aws_lc_rs::default_provider();
    CertifiedKey::from_der(loaded.chain.clone(), loaded.key.clone_key(), &provider).map(drop)
}

/// Checks that a client can use this certificate now. Its issuer may be known only to the node.
pub(super) fn check_client(loaded: &Loaded) -> Result<(), Error> {
    match verify_as_client(loaded) {
        Err(Error::InvalidCertificate(
            CertificateError::UnknownIssuer | CertificateError::BadSignature,
        )) => Ok(()),
        verified => verified,
    }
}

/// Returns when the certificate and its intermediate ones begin and cease to be valid.
pub(super) fn period(loaded: &Loaded) -> (SystemTime, SystemTime) {
    (validity_limit(loaded, 0), validity_limit(loaded, 1 << 38))
}

/// Returns the limit of the validity that is closest to `impossible`, a time in seconds since 1970.
fn validity_limit(loaded: &Loaded, impossible: u64) -> SystemTime {
    // Verification at an impossible time fails with the limit of one certificate after the other.
    let mut at = UnixTime::since_unix_epoch(Duration::from_secs(impossible));
    for _ in &loaded.chain {
        at = match verify_as_server(loaded, at) {
            Err(Error::InvalidCertificate(
                CertificateError::NotValidYetContext { not_before: limit, .. }
                | CertificateError::ExpiredContext { not_after: limit, .. },
            )) => limit,
            _ => break,
        };
    }

    UNIX_EPOCH + Duration::from_secs(at.as_secs())
}

/// Describes the problem of a certificate file, and the remedy. The text follows the name of the file.
pub(super) fn explain(error: &Error) -> String {
    use CertificateError as Bad;

    match error {
        Error::InvalidCertificate(Bad::ExpiredContext { not_after, .. }) => format!(
            "has a certificate that expired on {}; renew it, or correct the clock of this machine",
            date(*not_after)
        ),
        Error::InvalidCertificate(Bad::NotValidYetContext { not_before, .. }) => format!(
            "has a certificate that is not valid before {}; wait, or correct the clock of this machine",
            date(*not_before)
        ),
        // It ends before it begins.
        Error::InvalidCertificate(Bad::Expired) => "has a certificate that has expired; renew it".into(),
        Error::InvalidCertificate(Bad::InvalidPurpose | Bad::InvalidPurposeContext { .. }) => {
            "has a certificate for another purpose; issue one with the extended key usages serverAuth and clientAuth"
                .into()
        }
        Error::InvalidCertificate(Bad::UnknownIssuer | Bad::BadSignature) => {
            "has a certificate that no trusted authority has signed; append its intermediate certificates, or add \
             its authority to the trusted ones"
                .into()
        }
        Error::InconsistentKeys(_) => {
            "does not belong to the private key; install the certificate together with its key".into()
        }
        error => format!("cannot be used: {error}"),
    }
}

fn verify_as_server(loaded: &Loaded, at: UnixTime) -> Result<(), Error> {
    let own = ParsedCertificate::try_from(&loaded.chain[0])?;
    let algorithms = aws_lc_rs::default_provider().signature_verification_algorithms.all;

    verify_server_cert_signed_by_trust_anchor(
        &own,
        &loaded.roots,
        &loaded.chain[1..],
        at,
        algorithms,
    )
}

fn verify_as_client(loaded: &Loaded) -> Result<(), Error> {
    let verifier = tls::client_verifier(loaded.roots.clone())?;
    verifier.verify_client_cert(&loaded.chain[0], &loaded.chain[1..], UnixTime::now()).map(drop)
}

fn date(time: UnixTime) -> String {
    let time = date_time_ymd(1970, 1, 1) + Duration::from_secs(time.as_secs());
    format!("{} {:02}:{:02}:{:02} UTC", time.date(), time.hour(), time.minute(), time.second())
}
