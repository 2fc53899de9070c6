//! Agents with certificates of a private authority cannot use the name of another agent.

use crate::harness::{Dir, Group};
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
    let group = Group::new(3);
    authority(&group.dir, "ours.pem", &["web1", "web2"]);
    authority(&group.dir, "theirs.pem", &["web3"]);
    let start = |index: usize, name: &str, ca: &str, owner: &str| {
        let join = if index == 0 { String::new() } else { format!("--join {}", group.address(0)) };
        let flags = format!("--ca {ca} --cert {owner}.pem --cert-key {owner}.key {join}");
        group.dir.start(&format!("agent --name {name} --listen {} {flags}", group.address(index)))
    };
    let mut web1 = start(0, "web1", "ours.pem", "web1");
    web1.wait_text("in the group");
    let mut web2 = start(1, "web2", "ours.pem", "web2");
    web2.wait_text("in the group");
    group.ok(1, "lock nightly -- true");

    let mut impostor = start(2, "web3", "ours.pem", "web2");
    impostor.finish().reports(2, "the certificate in web2.pem is not valid for web3");
    // No certificate can contain this name, so the error must not suggest to create one.
    start(2, "web3-", "ours.pem", "web2").finish().reports(2, "web3- is not a DNS name");
    let mut outsider = start(2, "web3", "theirs.pem", "web3");
    outsider.wait_text("it has a different key or authority than this node");
    web1.wait_text("was refused: this node has a different key or authority");
    web2.stop();
    web1.stop();
}
