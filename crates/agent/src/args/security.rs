//! The flags for keys and certificates.

use clap::{Args, Subcommand};
use roundelay::{Builder, Credentials};
use std::path::PathBuf;

/// Help lists these flags below the others.
pub(super) const SECURITY: &str = "Security";

/// The credentials of a node or a client.
#[derive(Clone, Debug, Default, Args)]
pub struct Keys {
    /// Key of the group, from `roundelay key generate`. Only nodes with this key can join, and all traffic
    /// between them is encrypted
    #[arg(long, help_heading = SECURITY, value_name = "FILE")]
    pub group_key: Option<PathBuf>,

    /// Trust certificates of this authority instead of a group key (PEM)
    #[arg(long, help_heading = SECURITY, value_name = "FILE", requires = "cert", conflicts_with = "group_key")]
    pub ca: Option<PathBuf>,

    /// With --ca: certificate of this node, valid for its name
    #[arg(long, help_heading = SECURITY, value_name = "FILE", requires = "cert_key")]
    pub cert: Option<PathBuf>,

    /// With --ca: private key of the certificate
    #[arg(long, help_heading = SECURITY, value_name = "FILE", requires = "ca")]
    pub cert_key: Option<PathBuf>,
}

/// The credentials of a node, or the choice to run without any.
#[derive(Clone, Debug, Default, Args)]
pub struct Security {
    #[command(flatten)]
    pub keys: Keys,

    /// Allow a network address without a key: anybody who can reach the port is trusted
    #[arg(long, help_heading = SECURITY, conflicts_with_all = ["group_key", "ca"])]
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

/// The commands below `roundelay key`.
#[derive(Debug, Subcommand)]
pub enum KeyCommand {
    /// Create a new group key
    #[command(after_help = "\
Examples:
  roundelay key generate
      write group.key, readable only by you
  scp group.key web2:
      copy it to every machine
  roundelay agent --name web1 --listen 10.0.0.4 --group-key group.key

To replace the key of a running group, use a file that contains both keys. An agent presents the first \
key and trusts both, and reads the file again every ten seconds:
  1. cat group.key new.key > both.key    use both.key on every machine
  2. cat new.key group.key > both.key    when every machine has step 1
  3. new.key alone                       when every machine has step 2")]
    Generate {
        /// File to write; an existing file is never overwritten
        #[arg(value_name = "FILE", default_value = "group.key")]
        file: PathBuf,
    },
}
