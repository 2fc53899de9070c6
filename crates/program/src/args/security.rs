//! The flags for keys and certificates.

use super::path;
use clap::Args;
use roundelay::{Builder, Credentials};
use std::path::PathBuf;

/// The credentials of a node or a client.
#[derive(Clone, Debug, Default, Args)]
pub struct Keys {
    /// Key from `roundelay key generate`
    #[arg(long, value_name = "FILE", value_parser = path())]
    pub group_key: Option<PathBuf>,

    /// Authority to trust instead of a key (PEM)
    #[arg(long, value_name = "FILE", requires = "cert", conflicts_with = "group_key")]
    #[arg(value_parser = path())]
    pub ca: Option<PathBuf>,

    /// With --ca: certificate for the name of this machine
    #[arg(long, value_name = "FILE", requires = "cert_key", value_parser = path())]
    pub cert: Option<PathBuf>,

    /// With --ca: private key of the certificate
    #[arg(long, value_name = "FILE", requires = "ca", value_parser = path())]
    pub cert_key: Option<PathBuf>,
}

/// The credentials of a node, or the choice to run without any.
#[derive(Clone, Debug, Default, Args)]
pub struct Security {
    #[command(flatten)]
    pub keys: Keys,

    /// No key: trust anybody who can reach the port
    #[arg(long, conflicts_with_all = ["group_key", "ca"])]
    pub insecure: bool,
}

impl Keys {
    /// The credentials, if any are set.
    pub fn credentials(&self) -> Option<Credentials> {
        let Self { group_key, ca, cert, cert_key } = self;
        match (group_key, ca, cert, cert_key) {
            (Some(key), ..) => Some(Credentials::group_key(key)),
            (None, Some(ca), Some(cert), Some(key)) => {
                Some(Credentials::certificates(ca, cert, key))
            }
            // The parser rejects incomplete sets.
            _ => None,
        }
    }
}

impl Security {
    /// Configures a node with these credentials.
    pub fn apply(&self, builder: Builder) -> Builder {
        let builder = builder.insecure(self.insecure);
        match self.keys.credentials() {
            Some(credentials) => builder.credentials(credentials),
            None => builder,
        }
    }
}
