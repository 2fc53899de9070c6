//! Agents with certificates of a private authority use only certificates that can work.

use crate::harness::{Dir, Group};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair, date_time_ymd};

type Authority = CertifiedIssuer<'static, KeyPair>;

/// Creates an authority, and a certificate with a key for each name.
fn authority(dir: &Dir, file: &str, names: &[&str]) -> Authority {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let authority = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
    dir.write(file, authority.pem());
    for name in names {
        issue(dir, &authority, name, 4000);
    }
    authority
}

/// Writes a key, and a certificate that expires when this year begins.
fn issue(dir: &Dir, authority: &Authority, name: &str, year: i32) {
    let key = KeyPair::generate().unwrap();
    let mut params = CertificateParams::new([name.to_owned()]).unwrap();
    params.not_after = date_time_ymd(year, 1, 1);
    dir.write(&format!("{name}.pem"), params.signed_by(&key, authority).unwrap().pem());
    dir.write(&format!("{name}.key"), key.serialize_pem());
}

#[test]
fn expired_certificate_does_not_replace_a_good_one() {
    let mut group = Group::new(3);
    let ours = authority(&group.dir, "ca.pem", &["web1", "web2", "web3"]);
    let flags = "--ca ca.pem --cert $NAME.pem --cert-key $NAME.key --data-dir $NAME";
    group.join(0, flags);
    group.start(2, &format!("{flags} --observer --join {}", group.address(0))).wait_for("ready");

    let expired = "web1.pem has a certificate that expired on 2020-01-01 00:00:00 UTC";
    for name in ["web1", "web3"] {
        issue(&group.dir, &ours, name, 2020);
    }
    group[0].wait_stderr(expired);
    let kept = "keeps using the previous certificate, which is valid for another";
    group.run(0, "doctor").prints(1, expired).prints(1, kept);

    // Both directions still work: a new member calls the agent, and the observer calls a member.
    group.start(1, &format!("{flags} --join {}", group.address(0))).wait_view_size(2);
    group.wait_ok(2, "lock nightly -- true");
    group.stop();
    for join in ["", &format!("--join dns:{} --expect 2", group.address(0))] {
        group.dir.run(&group.agent_line(0, &format!("{flags} {join}"))).is_refused(expired);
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
