//! Replaces `security.rs` without the feature `tls`. Its types have no values.

#[derive(Clone, Debug)]
pub(crate) enum Credentials {}

pub(crate) mod tls {
    use super::Credentials;
    use crate::error::CredentialsError;
    use roundelay_core::Name;
    use std::sync::Arc;

    #[derive(Debug)]
    pub(crate) enum Tls {}

    impl Tls {
        pub(crate) fn open(credentials: Credentials, _: Name) -> Result<Self, CredentialsError> {
            match credentials {}
        }

        pub(crate) async fn reload_periodically(
            self: Arc<Self>,
            _: impl Future<Output = ()>,
            _: impl Fn(String),
        ) {
            match *self {}
        }
    }
}
