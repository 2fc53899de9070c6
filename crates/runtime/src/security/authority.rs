//! Identifies the authorities that a node trusts, and those that have signed a certificate. Each group key is one authority.

use super::{Loaded, tls};
use rustls::{
    RootCertStore,
    client::verify_server_cert_signed_by_trust_anchor,
    crypto::aws_lc_rs::{self, cipher_suite::TLS13_AES_128_GCM_SHA256},
    pki_types::{CertificateDer, TrustAnchor, UnixTime},
    server::ParsedCertificate,
};
use std::fmt;

/// How many bytes of a fingerprint people see.
const SHOWN_BYTES: usize = 4;

/// The SHA-256 hash of a public key or a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Fingerprint([u8; 32]);

/// The role that a certificate has had in a handshake.
#[derive(Clone, Copy)]
pub(crate) enum Side {
    Caller,
    Callee,
}

impl Loaded {
    /// Returns the trusted authorities, in the order of the file.
    pub(crate) fn authorities(&self) -> impl Iterator<Item = Fingerprint> {
        self.roots.roots.iter().map(Fingerprint::of_authority)
    }

    /// Returns the group keys. The first one is in use.
    pub(crate) fn key_fingerprints(&self) -> impl Iterator<Item = Fingerprint> {
        self.authorities().take(self.group_keys.len())
    }

    /// Identifies what this side proves in a handshake: its first group key, or else its certificate.
    pub(crate) fn proof(&self) -> Fingerprint {
        self.key_fingerprints().next().unwrap_or_else(|| Fingerprint::of(&self.chain[0]))
    }

    /// Returns the authorities behind a chain that a handshake has accepted with these credentials.
    pub(crate) fn signers(&self, chain: &[CertificateDer<'_>], side: Side) -> Vec<Fingerprint> {
        let roots = &self.roots.roots;
        let signers = roots.iter().filter(|root| roots.len() == 1 || has_signed(root, chain, side));
        signers.map(Fingerprint::of_authority).collect()
    }

    /// Returns the line for the log, if there are group keys.
    pub(super) fn describe_keys(&self) -> Option<String> {
        let keys: Vec<String> = self.key_fingerprints().map(|key| key.to_string()).collect();

        Some(match keys.split_first()? {
            (first, []) => format!("using the group key {first}"),
            (first, others) => {
                format!("using the group key {first}, and also trusting {}", others.join(", "))
            }
        })
    }
}

impl Fingerprint {
    fn of_authority(authority: &TrustAnchor<'_>) -> Self {
        Self::of(&authority.subject_public_key_info)
    }

    fn of(bytes: &[u8]) -> Self {
        let suite = TLS13_AES_128_GCM_SHA256.tls13().expect("this is a suite of TLS 1.3");
        let hash = suite.common.hash_provider.hash(bytes);
        Self(hash.as_ref().try_into().expect("SHA-256 has 32 bytes"))
    }
}

impl fmt::Display for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0[..SHOWN_BYTES].iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

fn has_signed(root: &TrustAnchor<'static>, chain: &[CertificateDer<'_>], side: Side) -> bool {
    let Some((first, intermediates)) = chain.split_first() else { return false };
    let roots = RootCertStore { roots: vec![root.clone()] };
    let now = UnixTime::now();

    match side {
        Side::Caller => tls::client_verifier(roots)
            .is_ok_and(|verifier| verifier.verify_client_cert(first, intermediates, now).is_ok()),
        Side::Callee => ParsedCertificate::try_from(first).is_ok_and(|first| {
            let all = aws_lc_rs::default_provider().signature_verification_algorithms.all;
            verify_server_cert_signed_by_trust_anchor(&first, &roots, intermediates, now, all)
                .is_ok()
        }),
    }
}
