//! Agents with certificates of a private authority cannot use the name of another agent.

use super::read_until;
use crate::process::{Dir, Process, SOON, free_ports, run};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};

/// Creates an authority, and a certificate with a key for each name.
fn authority(dir: &Dir, file: &str, names: &[&str]) {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let authority = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
    dir.write(file, authority.pem());
    for name in names {
        let key = KeyPair::generate().unwrap();
        let params = CertificateParams::new([(*name).to_owned()]).unwrap();
        dir.write(&format!("{name}.pem"), params.signed_by(&key, &authority).unwrap().pem());
        dir.write(&format!("{name}.key"), key.serialize_pem());
    }
}

#[test]
fn certificate_determines_the_name() {
    let dir = Dir::new();
    authority(&dir, "ours.pem", &["web1", "web2"]);
    authority(&dir, "theirs.pem", &["web3"]);
    let ports: [u16; 3] = free_ports();
    let at = ports.map(|port| format!("127.0.0.1:{port}"));
    let start = |name, at: &str, ca, shown: &str, join: &[&str]| {
        let (cert, key) = (format!("{shown}.pem"), format!("{shown}.key"));
        let args = ["agent", "--name", name, "--listen", at, "--ca", ca];
        let args = [&args[..], &["--cert", &cert, "--cert-key", &key], join].concat();
        Process::start(&dir, &args)
    };
    let join = ["--join", &at[0]];
    let mut web1 = start("web1", &at[0], "ours.pem", "web1", &[]);
    read_until(&mut web1, "in the group");
    let mut web2 = start("web2", &at[1], "ours.pem", "web2", &join);
    read_until(&mut web2, "in the group");
    let locked = run(&dir, &["lock", "nightly", "--agent", &at[1], "--", "true"], "");
    assert_eq!(locked.code, Some(0), "{}", locked.stderr);

    // A certificate for another name, and one of another authority.
    let mut impostor = start("web3", &at[2], "ours.pem", "web2", &join);
    assert_eq!(impostor.wait_end(SOON).0, Some(2));
    let said = impostor.rest();
    assert!(said.contains("the certificate in web2.pem is not valid for web3"), "{said}");
    // No certificate can contain this name, so the error must not suggest to create one.
    let mut unnameable = start("web3-", &at[2], "ours.pem", "web2", &join);
    assert_eq!(unnameable.wait_end(SOON).0, Some(2));
    let said = unnameable.rest();
    assert!(said.contains("web3- is not a DNS name"), "{said}");
    let mut stranger = start("web3", &at[2], "theirs.pem", "web3", &join);
    read_until(&mut stranger, "it has a different key or authority than this node");
    read_until(&mut web1, "was refused: this node has a different key or authority");
    for agent in [&mut web2, &mut web1] {
        agent.signal("TERM");
        assert_eq!(agent.wait_end(SOON).0, Some(0));
    }
}
