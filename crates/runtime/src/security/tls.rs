//! The TLS configuration: version 1.3, one provider, and certificates on both sides.

use super::{Credentials, CredentialsError, Loaded, is_for};
use crate::sync::lock;
use roundelay_core::Name;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, ServerConfig,
    SignatureScheme,
    client::{
        Resumption,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_cert_signed_by_trust_anchor,
    },
    crypto::{
        WebPkiSupportedAlgorithms, aws_lc_rs, verify_tls12_signature, verify_tls13_signature,
    },
    pki_types::{CertificateDer, ServerName, UnixTime},
    server::{ParsedCertificate, WebPkiClientVerifier},
    version::TLS13,
};
use std::{
    net::Ipv4Addr,
    sync::{Arc, Mutex},
    time::{Duration, SystemTime, UNIX_EPOCH},
};
use tokio::{
    sync::{Semaphore, watch},
    task::spawn_blocking,
    time::sleep,
};

/// The ALPN name of the protocol between peers. All other callers are clients.
pub(crate) const PEERS: &[u8] = b"roundelay/1";
/// The ALPN names for clients.
const GUESTS: [&[u8]; 2] = [b"h2", b"http/1.1"];
/// How many handshakes of callers may be computed between two turns of the driver, which shares their thread.
/// Each one takes a few tenths of a millisecond.
const HANDSHAKES_MAX: usize = 8;
/// How often the files are read again.
const RELOAD_INTERVAL: Duration = Duration::from_secs(10);

/// The credentials of a node, ready for use.
pub(crate) struct Tls {
    credentials: Credentials,
    name: Name,
    current: Mutex<Arc<Configs>>,
    /// Limits the computing time for callers.
    pub(crate) handshake_permits: Arc<Semaphore>,
}

/// The configurations for new connections.
pub(crate) struct Configs {
    pub(crate) dial: Arc<ClientConfig>,
    pub(crate) peers: Arc<ServerConfig>,
    pub(crate) guests: Arc<ServerConfig>,
    binds_names: bool,
}

impl Tls {
    /// Reads the credentials for the node with this name.
    pub(crate) fn open(credentials: Credentials, name: Name) -> Result<Self, CredentialsError> {
        let current = Mutex::new(Arc::new(configs(&credentials, &name)?));
        credentials.warn_if_readable();
        let handshake_permits = Arc::new(Semaphore::new(HANDSHAKES_MAX));
        Ok(Self { credentials, name, current, handshake_permits })
    }

    pub(crate) fn configs(&self) -> Arc<Configs> {
        Arc::clone(&lock(&self.current))
    }

    /// Reloads the files until the node closes. After an error, the earlier credentials stay.
    pub(crate) async fn reload_periodically(self: Arc<Self>, mut closing: watch::Receiver<()>) {
        let mut reported = String::new();
        loop {
            tokio::select! {
                () = sleep(RELOAD_INTERVAL) => {}
                _ = closing.changed() => return,
            }
            let this = Arc::clone(&self);
            // In the background, because a disk may be slow, and this is the thread of the driver.
            let renewed = spawn_blocking(move || this.renew()).await;
            let problem = match renewed {
                Ok(Ok(())) => String::new(),
                Ok(Err(error)) => error.to_string(),
                Err(failed) => failed.to_string(),
            };
            if !problem.is_empty() && problem != reported {
                tracing::warn!("{problem}; the node keeps using its previous credentials");
            }
            reported = problem;
        }
    }

    /// Reads the files again.
    pub(crate) fn renew(&self) -> Result<(), CredentialsError> {
        let renewed = Arc::new(configs(&self.credentials, &self.name)?);
        *lock(&self.current) = renewed;
        Ok(())
    }
}

impl Configs {
    /// Returns whether a node with these certificates may use this name.
    pub(crate) fn admits(&self, chain: Option<&[CertificateDer<'_>]>, name: &Name) -> bool {
        !self.binds_names || chain.is_some_and(|chain| is_for(&chain[0], name))
    }
}

fn configs(credentials: &Credentials, name: &Name) -> Result<Configs, CredentialsError> {
    let loaded = credentials.load(name.as_str())?;
    credentials.check(&loaded, name)?;
    let unusable = |error: Error| credentials.unusable(&error);
    let dial = Arc::new(client(&loaded, PEERS).map_err(unusable)?);
    let mut peers = server(&loaded).map_err(unusable)?;
    let mut guests = peers.clone();
    peers.alpn_protocols = vec![PEERS.to_vec()];
    guests.alpn_protocols = GUESTS.map(<[u8]>::to_vec).to_vec();
    let (peers, guests) = (Arc::new(peers), Arc::new(guests));
    Ok(Configs { dial, peers, guests, binds_names: loaded.binds_names })
}

/// Creates the configuration for a client.
pub(crate) fn guest(
    credentials: &Credentials,
    protocol: &[u8],
) -> Result<ClientConfig, CredentialsError> {
    let loaded = credentials.load("a guest")?;
    client(&loaded, protocol).map_err(|error| credentials.unusable(&error))
}

impl Credentials {
    /// Returns when the certificate of the node with this name begins and ceases to be valid. Returns `None`
    /// with a group key, because its certificates are replaced automatically.
    ///
    /// # Errors
    ///
    /// The files cannot be used.
    pub fn validity(
        &self,
        name: &Name,
    ) -> Result<Option<(SystemTime, SystemTime)>, CredentialsError> {
        let loaded = self.load(name.as_str())?;
        self.check(&loaded, name)?;
        if !loaded.binds_names {
            return Ok(None);
        }
        validity(&loaded).map(Some).map_err(|error| self.unusable(&error))
    }
}

/// Returns when the certificate begins and ceases to be valid for others. Returns an error if it is not valid now.
fn validity(loaded: &Loaded) -> Result<(SystemTime, SystemTime), Error> {
    let verifier = AnyNameVerifier {
        roots: loaded.roots.clone(),
        algorithms: aws_lc_rs::default_provider().signature_verification_algorithms,
    };
    let name = ServerName::from(Ipv4Addr::LOCALHOST);
    let (own, intermediates) = (&loaded.chain[0], &loaded.chain[1..]);
    let verify = |at| verifier.verify_server_cert(own, intermediates, &name, &[], at);
    verify(UnixTime::now())?;
    // Verifying it at an impossible time returns an error with the limits.
    let (first, last) = (Duration::ZERO, Duration::from_secs(u64::MAX));
    let from = match verify(UnixTime::since_unix_epoch(first)) {
        Err(Error::InvalidCertificate(CertificateError::NotValidYetContext {
            not_before, ..
        })) => not_before,
        _ => UnixTime::since_unix_epoch(first),
    };
    let until = match verify(UnixTime::since_unix_epoch(last)) {
        Err(Error::InvalidCertificate(CertificateError::ExpiredContext { not_after, .. })) => {
            not_after
        }
        refused => return refused.and(Err(Error::General("it never ends".into()))),
    };
    let time = |at: UnixTime| UNIX_EPOCH + Duration::from_secs(at.as_secs());
    Ok((time(from), time(until)))
}

fn client(loaded: &Loaded, protocol: &[u8]) -> Result<ClientConfig, Error> {
    let provider = Arc::new(aws_lc_rs::default_provider());
    let algorithms = provider.signature_verification_algorithms;
    let verifier = AnyNameVerifier { roots: loaded.roots.clone(), algorithms };
    let mut config = ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&TLS13])?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier))
        .with_client_auth_cert(loaded.chain.clone(), loaded.key.clone_key())?;
    config.alpn_protocols = vec![protocol.to_vec()];
    // The peer does not need the server name.
    config.enable_sni = false;
    // A resumed session would not verify the certificate again.
    config.resumption = Resumption::disabled();
    Ok(config)
}

fn server(loaded: &Loaded) -> Result<ServerConfig, Error> {
    let provider = Arc::new(aws_lc_rs::default_provider());
    let roots = Arc::new(loaded.roots.clone());
    let verifier = WebPkiClientVerifier::builder_with_provider(roots, Arc::clone(&provider))
        // Does not tell unauthenticated callers which authorities are trusted.
        .clear_root_hint_subjects()
        .build()
        .map_err(|error| Error::General(error.to_string()))?;
    let mut config = ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&TLS13])?
        .with_client_cert_verifier(verifier)
        .with_single_cert(loaded.chain.clone(), loaded.key.clone_key())?;
    config.send_tls13_tickets = 0;
    Ok(config)
}

/// Accepts all certificates of a trusted authority. The node learns the name of the peer only after the
/// handshake, and checks it then ([`Configs::admits`]).
#[derive(Debug)]
struct AnyNameVerifier {
    roots: RootCertStore,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for AnyNameVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        verify_server_cert_signed_by_trust_anchor(
            &ParsedCertificate::try_from(end_entity)?,
            &self.roots,
            intermediates,
            now,
            self.algorithms.all,
        )?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, cert, dss, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, cert, dss, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
