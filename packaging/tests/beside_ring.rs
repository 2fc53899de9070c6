//! Uses the client beside rustls with `ring`. The arguments are a certificate, and the address of its server.

use roundelay_client::Client;
use rustls::{
    ClientConfig, ClientConnection, RootCertStore, StreamOwned,
    pki_types::{CertificateDer, pem::PemObject as _},
};
use std::{env, error::Error, io::Write as _, net::TcpStream};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = env::args().collect();
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(&arguments[1])?)?;

    // This panics if another crate has enabled a second provider.
    let config = ClientConfig::builder().with_root_certificates(roots).with_no_client_auth();
    let connection = ClientConnection::new(config.into(), "localhost".try_into()?)?;
    let mut server = StreamOwned::new(connection, TcpStream::connect(&arguments[2])?);

    let guard = Client::connect().await?.lock("ring").await?;
    server.write_all(b"locked")?;
    server.flush()?;
    Ok(guard.release().await?)
}
