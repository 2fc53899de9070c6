//! The TLS configuration: version 1.3, one provider, and certificates on both sides.

use super::{Credentials, CredentialsError, InUse, Loaded, from_group_keys, is_for, validity};
use crate::{host::thread::spawn_blocking, sync::lock};
use roundelay_core::Name;
use rustls::{
    ClientConfig, DigitallySignedStruct, Error, NamedGroup, RootCertStore, ServerConfig,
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
    server::{ParsedCertificate, WebPkiClientVerifier, danger::ClientCertVerifier},
    version::TLS13,
};
use std::{
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::{
    sync::{Semaphore, watch},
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
    in_use: InUse,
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
        let loaded = credentials.load_for_node(&name)?;
        let configs = Configs::new(&loaded).map_err(|error| credentials.unusable(&error))?;
        credentials.warn_if_readable();

        let in_use = Arc::new(Mutex::new(loaded));
        let current = Mutex::new(Arc::new(configs));
        let handshake_permits = Arc::new(Semaphore::new(HANDSHAKES_MAX));
        Ok(Self { credentials, name, in_use, current, handshake_permits })
    }

    /// Returns credentials that follow the ones in use, and not the files.
    pub(crate) fn credentials(&self) -> Credentials {
        Credentials { in_use: Some(Arc::clone(&self.in_use)), ..self.credentials.clone() }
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
                tracing::warn!("{problem}; still using the previous credentials");
            }
            reported = problem;
        }
    }

    /// Reads the files again.
    pub(crate) fn renew(&self) -> Result<(), CredentialsError> {
        let loaded = self.credentials.load_for_node(&self.name);
        let renewed = loaded.and_then(|loaded| self.install(loaded));

        if renewed.is_err() {
            // The certificate from the previous group key would expire within a day.
            let previous = Arc::clone(&lock(&self.in_use));
            if let Ok(Some(reissued)) = from_group_keys(&previous.group_keys, self.name.as_str()) {
                self.install(Arc::new(reissued))?;
            }
        }

        renewed
    }

    fn install(&self, loaded: Arc<Loaded>) -> Result<(), CredentialsError> {
        let configs = Configs::new(&loaded).map_err(|error| self.credentials.unusable(&error))?;

        *lock(&self.current) = Arc::new(configs);
        *lock(&self.in_use) = loaded;
        Ok(())
    }
}

impl Configs {
    fn new(loaded: &Loaded) -> Result<Self, Error> {
        let dial = Arc::new(client(loaded, PEERS)?);

        let mut peers = server(loaded)?;
        let mut guests = peers.clone();
        peers.alpn_protocols = vec![PEERS.to_vec()];
        guests.alpn_protocols = GUESTS.map(<[u8]>::to_vec).to_vec();

        Ok(Self {
            dial,
            peers: Arc::new(peers),
            guests: Arc::new(guests),
            binds_names: loaded.binds_names(),
        })
    }

    /// Returns whether a node with these certificates may use this name.
    pub(crate) fn admits(&self, chain: Option<&[CertificateDer<'_>]>, name: &Name) -> bool {
        !self.binds_names || chain.is_some_and(|chain| is_for(&chain[0], name))
    }
}

/// Creates the configuration for a client.
pub(crate) fn guest(
    credentials: &Credentials,
    protocol: &[u8],
) -> Result<ClientConfig, CredentialsError> {
    let loaded = credentials.load("a guest")?;
    let unusable = |error| credentials.unusable(&error);

    if loaded.binds_names() {
        validity::check_client(&loaded).map_err(unusable)?;
    }

    client(&loaded, protocol).map_err(unusable)
}

/// Creates the check that a node applies to the certificates of its callers.
pub(super) fn client_verifier(loaded: &Loaded) -> Result<Arc<dyn ClientCertVerifier>, Error> {
    let provider = Arc::new(aws_lc_rs::default_provider());
    WebPkiClientVerifier::builder_with_provider(Arc::new(loaded.roots.clone()), provider)
        // Does not tell unauthenticated callers which authorities are trusted.
        .clear_root_hint_subjects()
        .build()
        .map_err(|error| Error::General(error.to_string()))
}

fn client(loaded: &Loaded, protocol: &[u8]) -> Result<ClientConfig, Error> {
    // A client also creates a key for the first classical group, which no node chooses. That of X25519 is a part of
    // the hybrid key, so it costs nothing.
    let mut provider = aws_lc_rs::default_provider();
    provider.kx_groups.sort_by_key(|group| group.name() == NamedGroup::secp384r1);

    let algorithms = provider.signature_verification_algorithms;
    let verifier = AnyNameVerifier { roots: loaded.roots.clone(), algorithms };

    let mut config = ClientConfig::builder_with_provider(Arc::new(provider))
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
    let mut config = ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&TLS13])?
        .with_client_cert_verifier(client_verifier(loaded)?)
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
