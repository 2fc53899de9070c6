//! Credentials: a group key, or certificates.

pub(crate) mod authority;
pub(crate) mod tls;
mod validity;

use crate::error::CredentialsError;
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DistinguishedName, DnType,
    ExtendedKeyUsagePurpose, IsCa, KeyPair, date_time_ymd,
};
use roundelay_core::Name;
use rustls::{
    RootCertStore,
    client::verify_server_name,
    pki_types::{
        CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer, ServerName,
        pem::{self, PemObject},
    },
    server::ParsedCertificate,
};
use std::{
    fmt,
    fs::File,
    io::{self, Read as _},
    panic::AssertUnwindSafe,
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, SystemTime, UNIX_EPOCH},
};
use tokio::sync::watch;

/// The maximum size of a file, in bytes.
const FILE_BYTES_MAX: u64 = 1 << 20;
/// How much the clocks of two machines may differ. A certificate made from a group key is valid for this time
/// before and after its creation, and replaced much earlier.
const CLOCK_SKEW: Duration = Duration::from_hours(24);

/// The credentials of a node: a shared group key, or certificates of a private authority.
/// [`Builder`](crate::Builder) has an example.
///
/// The files are read again every 10 seconds, so they can be replaced while the node is running. A node
/// does not start with files that cannot work, such as an expired certificate. A running node logs a warning about
/// them, and keeps its previous credentials. If a key or an authority is removed from the files, all connections that
/// rely on it end.
#[derive(Clone, Debug)]
#[must_use = "credentials are for a builder, or to connect with"]
pub struct Credentials {
    source: Source,
    /// The content that a running node has accepted last. It takes the place of the files.
    in_use: Option<Arc<AssertUnwindSafe<InUse>>>,
}

/// The latest content of the files. It reports only the changes that concern open connections.
pub(crate) type InUse = watch::Receiver<Arc<Loaded>>;

#[derive(Clone, Debug)]
enum Source {
    GroupKey(PathBuf),
    Own { authority: PathBuf, certificate: PathBuf, key: PathBuf },
}

impl Credentials {
    /// Uses a group key. Every node with the key trusts all others that have it. [`Credentials::new_group_key`]
    /// creates one.
    ///
    /// To replace a key, the file may contain several: the node uses the first one, and trusts all of them.
    pub fn group_key(path: impl Into<PathBuf>) -> Self {
        Self { source: Source::GroupKey(path.into()), in_use: None }
    }

    /// Uses certificates, in PEM files: the trusted authorities, the certificate of the node with all
    /// intermediate ones, and its private key. The certificate has to contain the name of the node, and allow
    /// server and client authentication.
    pub fn certificates(
        authority: impl Into<PathBuf>,
        certificate: impl Into<PathBuf>,
        key: impl Into<PathBuf>,
    ) -> Self {
        let source = Source::Own {
            authority: authority.into(),
            certificate: certificate.into(),
            key: key.into(),
        };
        Self { source, in_use: None }
    }

    /// Creates a group key, and returns the content for its file.
    ///
    /// # Errors
    ///
    /// The system provided no random numbers.
    pub fn new_group_key() -> io::Result<String> {
        let key = new_key().map_err(io::Error::other)?;
        Ok(format!(
            "Key of a Roundelay group. Keep it secret: anybody who has it can act as any member.\n{}",
            key.serialize_pem()
        ))
    }

    /// Returns when the certificate of the node with this name begins and ceases to be valid. Returns `None`
    /// with a group key, because its certificates are replaced automatically.
    ///
    /// # Errors
    ///
    /// A node with this name cannot use the credentials now.
    pub fn validity(
        &self,
        name: &Name,
    ) -> Result<Option<(SystemTime, SystemTime)>, CredentialsError> {
        let loaded = self.load_for_node(name)?;
        Ok(loaded.binds_names().then(|| validity::period(&loaded)))
    }

    /// Returns the fingerprints of the group keys that a running node has loaded. It uses the first one.
    #[doc(hidden)]
    pub fn key_fingerprints(&self) -> Vec<String> {
        let Some(in_use) = self.in_use() else { return Vec::new() };
        in_use.borrow().key_fingerprints().map(|key| key.to_string()).collect()
    }

    /// Follows the node that these credentials come from, if there is one.
    pub(crate) fn in_use(&self) -> Option<InUse> {
        self.in_use.as_ref().map(|in_use| in_use.0.clone())
    }

    /// Loads the credentials, and checks that a client can use them.
    pub(crate) fn load_for_client(&self) -> Result<Arc<Loaded>, CredentialsError> {
        let loaded = self.load("a guest")?;
        if loaded.binds_names() {
            validity::check_client(&loaded).map_err(|error| self.unusable(&error))?;
        }
        Ok(loaded)
    }

    /// Loads the credentials, and checks that other nodes will accept them from a node with this name.
    fn load_for_node(&self, name: &Name) -> Result<Arc<Loaded>, CredentialsError> {
        let loaded = self.load(name.as_str())?;
        let Source::Own { certificate, .. } = &self.source else { return Ok(loaded) };

        if ServerName::try_from(name.as_str()).is_err() {
            let problem = format!(
                "cannot be valid for {name}, because {name} is not a DNS name; with certificates, node names \
                 consist of letters, digits, hyphens and dots"
            );
            return Err(invalid(certificate, problem));
        }

        if !is_for(&loaded.chain[0], name) {
            return Err(CredentialsError::OtherName {
                path: certificate.clone(),
                name: name.to_string(),
            });
        }

        validity::check_node(&loaded).map_err(|error| self.unusable(&error))?;
        Ok(loaded)
    }

    fn load(&self, name: &str) -> Result<Arc<Loaded>, CredentialsError> {
        match &self.in_use {
            Some(in_use) => Ok(Arc::clone(&in_use.0.borrow())),
            None => self.read_files(name).map(Arc::new),
        }
    }

    fn read_files(&self, name: &str) -> Result<Loaded, CredentialsError> {
        match &self.source {
            Source::GroupKey(path) => read_group_keys(path, name),
            Source::Own { authority, certificate, key } => {
                let roots = read_roots(authority)?;
                let chain = read_some(certificate, "contains no certificate")?;
                let key = read_some(key, "contains no private key")?.remove(0);
                Ok(Loaded { roots, chain, key, group_keys: Vec::new() })
            }
        }
    }

    /// Warns if other users of this machine can read the secret.
    fn warn_if_readable(&self) {
        let (Source::GroupKey(path) | Source::Own { key: path, .. }) = &self.source;
        if crate::os::is_public(path) {
            let path = path.display();
            tracing::warn!("every user of this machine can read {path}; run: chmod 600 {path}");
        }
    }

    pub(crate) fn unusable(&self, error: &rustls::Error) -> CredentialsError {
        let (Source::GroupKey(path) | Source::Own { certificate: path, .. }) = &self.source;
        invalid(path, validity::explain(error))
    }
}

/// The content of the files.
pub(crate) struct Loaded {
    /// The trusted authorities.
    roots: RootCertStore,
    /// The certificate of this node, and the intermediate ones.
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
    /// The keys that the certificates are derived from. Empty with a private authority.
    group_keys: Vec<PrivatePkcs8KeyDer<'static>>,
}

impl Loaded {
    /// Returns whether certificates are only valid for the names that they contain.
    fn binds_names(&self) -> bool {
        self.group_keys.is_empty()
    }
}

impl fmt::Debug for Loaded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Loaded").finish_non_exhaustive()
    }
}

/// Returns whether a certificate contains this name.
fn is_for(certificate: &CertificateDer<'_>, name: &Name) -> bool {
    let Ok(certificate) = ParsedCertificate::try_from(certificate) else { return false };
    let Ok(name) = ServerName::try_from(name.as_str()) else { return false };
    verify_server_name(&certificate, &name).is_ok()
}

/// Reads a file with group keys, and creates a certificate for this name.
fn read_group_keys(path: &Path, name: &str) -> Result<Loaded, CredentialsError> {
    let keys: Vec<PrivatePkcs8KeyDer<'static>> = read(path)?;

    match from_group_keys(&keys, name) {
        Ok(Some(loaded)) => Ok(loaded),
        Ok(None) => {
            Err(invalid(path, "contains no group key; create one with `roundelay key generate`"))
        }
        Err(error) => Err(invalid(path, format!("contains an invalid key: {error}"))),
    }
}

/// Reads the certificates of the trusted authorities.
fn read_roots(path: &Path) -> Result<RootCertStore, CredentialsError> {
    let mut roots = RootCertStore::empty();
    for root in read_some(path, "contains no certificate")? {
        roots
            .add(root)
            .map_err(|error| invalid(path, format!("contains an invalid certificate: {error}")))?;
    }

    Ok(roots)
}

/// Creates a certificate with the first key, and trusts all keys. Returns `None` without a key.
fn from_group_keys(
    keys: &[PrivatePkcs8KeyDer<'static>],
    name: &str,
) -> Result<Option<Loaded>, rcgen::Error> {
    let authorities = keys.iter().map(|key| authority(KeyPair::try_from(key)?));
    let authorities = authorities.collect::<Result<Vec<_>, rcgen::Error>>()?;

    let Some(first) = authorities.first() else { return Ok(None) };
    let (certificate, key) = issue(first, name)?;

    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(authorities.iter().map(|authority| authority.der().clone()));

    let group_keys = keys.iter().map(PrivatePkcs8KeyDer::clone_key).collect();
    Ok(Some(Loaded { roots, chain: vec![certificate], key, group_keys }))
}

/// Derives the certificate of an authority from a group key. It is never sent.
fn authority(key: KeyPair) -> Result<CertifiedIssuer<'static, KeyPair>, rcgen::Error> {
    let mut params = CertificateParams::default();

    // Each key gets an authority name of its own, so that a certificate of another key leads to a clear error.
    let id = params.key_identifier(&key);
    let id = u128::from_be_bytes(*id.first_chunk().expect("it has 20 bytes"));
    params.distinguished_name = common_name(&format!("roundelay group {id:032x}"));

    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    CertifiedIssuer::self_signed(params, key)
}

/// Creates a certificate with a new key, which is never stored.
fn issue(
    authority: &CertifiedIssuer<'static, KeyPair>,
    name: &str,
) -> Result<(CertificateDer<'static>, PrivateKeyDer<'static>), rcgen::Error> {
    let key = new_key()?;

    let mut params = CertificateParams::default();
    params.distinguished_name = common_name(name);
    params.extended_key_usages =
        vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];

    #[expect(clippy::disallowed_methods, reason = "TLS checks certificates with the real clock")]
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let now = date_time_ymd(1970, 1, 1) + since_epoch;
    params.not_before = now - CLOCK_SKEW;
    params.not_after = now + CLOCK_SKEW;

    let certificate = params.signed_by(&key, authority)?;
    let key = PrivatePkcs8KeyDer::from(key.serialize_der());
    Ok((certificate.der().clone(), key.into()))
}

/// Creates a key on the curve P-256. The default, P-384, makes each handshake several times as expensive.
fn new_key() -> Result<KeyPair, rcgen::Error> {
    KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)
}

fn common_name(name: &str) -> DistinguishedName {
    let mut names = DistinguishedName::new();
    names.push(DnType::CommonName, name);
    names
}

/// Reads at least one item of a kind.
fn read_some<T: PemObject>(path: &Path, missing: &str) -> Result<Vec<T>, CredentialsError> {
    let found = read(path)?;
    if found.is_empty() { Err(invalid(path, missing)) } else { Ok(found) }
}

/// Reads all items of a kind.
fn read<T: PemObject>(path: &Path) -> Result<Vec<T>, CredentialsError> {
    let failed = |source| CredentialsError::Read { path: path.to_owned(), source };
    let mut text = Vec::new();
    File::open(path)
        .and_then(|file| file.take(FILE_BYTES_MAX).read_to_end(&mut text))
        .map_err(failed)?;

    let found = T::pem_slice_iter(&text).collect::<Result<Vec<T>, pem::Error>>();
    found.map_err(|error| match error {
        pem::Error::MissingSectionEnd { .. } => invalid(path, "is incomplete; copy it again"),
        error => invalid(path, format!("is not a PEM file: {error}")),
    })
}

fn invalid(path: &Path, problem: impl Into<String>) -> CredentialsError {
    CredentialsError::Content { path: path.to_owned(), problem: problem.into() }
}
