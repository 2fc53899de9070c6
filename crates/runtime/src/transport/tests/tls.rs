//! Authentication with group keys and certificates.

use super::*;
use crate::{
    Credentials, CredentialsError, StartError,
    security::tls::Tls,
    transport::handshake::{self, CallerKind, HandshakeError},
};
use rcgen::{
    CertificateParams, CertifiedIssuer, ExtendedKeyUsagePurpose as Usage, IsCa, KeyPair,
    date_time_ymd,
};
use std::{fs, path::PathBuf};
use tempfile::TempDir;
use tokio::join;

/// A directory with keys and certificates.
struct Dir(TempDir);

impl Dir {
    fn new() -> Self {
        Self(TempDir::new().unwrap())
    }

    fn write(&self, file: &str, text: &str) -> PathBuf {
        let path = self.0.path().join(file);
        fs::write(&path, text).unwrap();
        path
    }

    fn key(&self, file: &str) -> Credentials {
        Credentials::group_key(self.write(file, &Credentials::new_group_key().unwrap()))
    }
}

async fn shake_hands(dials: &Tls, answers: &Tls) -> Result<(), HandshakeError> {
    let (dialed, accepted) = socket_pair().await;

    let dial = Box::pin(async {
        let mut io = handshake::dial(dials, dialed).await?;
        // With TLS 1.3, the caller learns from the first data whether it is trusted.
        Ok(io.stream().read_u8().await.map(drop)?)
    });

    let answer = Box::pin(async {
        let CallerKind::Peer(mut io) = handshake::answer(answers, accepted, true).await? else {
            panic!("a peer is taken for a client");
        };
        Ok(io.stream().write_all(b"!").await?)
    });

    soon("the handshake", async { tokio::try_join!(dial, answer).map(drop) }).await
}

/// Both sides report why a connection is refused.
#[tokio::test]
async fn group_key_is_required() {
    let dir = Dir::new();
    let key = dir.key("group.key");
    let other = dir.key("other.key");
    let start = async |name, peers: &[&Node], key: Option<&Credentials>| {
        let mut builder = builder(name, peers);
        if let Some(key) = key {
            builder = builder.credentials(key.clone());
        }
        let events = builder.events();
        (builder.start().await.unwrap(), events)
    };

    let (one, mut server_events) = start("one", &[], Some(&key)).await;
    let (two, _) = start("two", &[&one], Some(&key)).await;
    let (three, _) = start("three", &[&one, &two], Some(&key)).await;
    sees(&three, "one", PeerState::Up).await;
    rumor_arrives(&three, &one).await;

    let (plain, mut plain_events) = start("plain", &[&one], None).await;
    logs(&mut plain_events, "the caller uses no key, but the called node requires one").await;
    logs(&mut server_events, "was refused: the caller uses no key").await;

    let (outsider, mut events) = start("outsider", &[&one], Some(&other)).await;
    logs(&mut events, "it has a different key or authority than this node").await;
    logs(&mut server_events, "was refused: this node has a different key or authority").await;

    let (caller, mut events) = start("caller", &[&plain], Some(&key)).await;
    logs(&mut events, "another program, or a node without a key").await;
    logs(&mut plain_events, "was refused: the caller uses TLS").await;

    for node in [one, two, three, plain, outsider, caller] {
        node.leave().await;
    }
}

/// At each step, old and new configurations trust each other.
#[tokio::test]
async fn group_key_can_be_replaced() {
    let dir = Dir::new();
    let old = Credentials::new_group_key().unwrap();
    let new = Credentials::new_group_key().unwrap();
    let steps = [old.clone(), [&*old, &new].concat(), [&*new, &old].concat(), new.clone()];

    let open = |file: &str| {
        let credentials = Credentials::group_key(dir.write(file, &steps[0]));
        Tls::open(credentials, name("node")).unwrap()
    };
    let ahead = open("ahead");
    let behind = open("behind");
    let left = open("left");

    for step in &steps[1..] {
        dir.write("ahead", step);
        ahead.renew().unwrap();
        shake_hands(&ahead, &behind).await.unwrap();
        shake_hands(&behind, &ahead).await.unwrap();

        dir.write("behind", step);
        behind.renew().unwrap();
    }

    shake_hands(&left, &ahead).await.unwrap_err();

    // An incomplete file has no effect.
    dir.write("ahead", "");
    assert!(ahead.renew().is_err());
    shake_hands(&ahead, &behind).await.unwrap();
}

type Authority = CertifiedIssuer<'static, KeyPair>;

fn authority_params(name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(rcgen::DnType::CommonName, name);
    params.is_ca = IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    params
}

fn new_authority() -> Authority {
    CertifiedIssuer::self_signed(authority_params("root"), KeyPair::generate().unwrap()).unwrap()
}

/// Creates a private authority, and certificates for these names.
fn authority(dir: &Dir, names: &[&str]) -> Authority {
    let authority = new_authority();
    dir.write("ca.pem", &authority.pem());
    for name in names {
        drop(issue(dir, &authority, name, |_| {}));
    }
    authority
}

/// Writes a key and a certificate for this name, after `change` has adjusted it.
fn issue(
    dir: &Dir,
    authority: &Authority,
    name: &str,
    change: fn(&mut CertificateParams),
) -> Credentials {
    let key = KeyPair::generate().unwrap();
    let mut params = CertificateParams::new([name.to_owned()]).unwrap();
    change(&mut params);

    let certificate = params.signed_by(&key, authority).unwrap();
    Credentials::certificates(
        dir.0.path().join("ca.pem"),
        dir.write(&format!("{name}.pem"), &certificate.pem()),
        dir.write(&format!("{name}.key"), &key.serialize_pem()),
    )
}

/// Only the callee takes the last step, and only one caller has got a certificate of the new authority.
#[tokio::test]
async fn connection_ends_with_its_authority_unless_it_is_renewed() {
    let dir = Dir::new();
    let old = authority(&dir, &[]);
    let new = CertifiedIssuer::self_signed(authority_params("new"), KeyPair::generate().unwrap())
        .unwrap();
    dir.write("ca.pem", &(old.pem() + &new.pem()));
    let [callee, renewed, outdated] = ["p1", "p2", "p3"]
        .map(|node| Tls::open(issue(&dir, &old, node, |_| {}), name(node)).unwrap());

    let listener = TcpListener::bind(([127, 0, 0, 1], 0).into()).unwrap();
    let (open, _) = OpenSockets::new();
    let accept = async || {
        let io = GracefulStream::new(listener.accept().await.unwrap().0, &open, None);
        Box::pin(handshake::answer(&callee, io, true)).await.unwrap()
    };
    let link = async |caller| {
        let io = connect(listener.local_addr().unwrap(), open.clone()).await.unwrap();
        match join!(handshake::dial(caller, io), accept()) {
            (Ok(dialed), CallerKind::Peer(accepted)) => (dialed, accepted),
            _ => panic!("no link"),
        }
    };
    let mut kept = Box::pin(link(&renewed)).await;
    let mut ended = Box::pin(link(&outdated)).await;

    drop((issue(&dir, &new, "p1", |_| {}), issue(&dir, &new, "p2", |_| {})));
    callee.renew().unwrap();
    renewed.renew().unwrap();
    assert!(matches!(soon("the renewal", accept()).await, CallerKind::Renewal));

    dir.write("ca.pem", &new.pem());
    callee.renew().unwrap();
    let error = soon("the end", ended.1.stream().read_u8()).await.unwrap_err();
    assert_eq!(error.kind(), std::io::ErrorKind::PermissionDenied);

    kept.0.stream().write_all(b"!").await.unwrap();
    assert_eq!(kept.1.stream().read_u8().await.unwrap(), b'!');
}

#[tokio::test]
async fn unusable_certificate_is_refused() {
    let dir = Dir::new();
    let ours = authority(&dir, &[]);
    let files = issue(&dir, &ours, "p1", |_| {});
    let running = Tls::open(files.clone(), name("p1")).unwrap();
    let other = Tls::open(issue(&dir, &ours, "p2", |_| {}), name("p2")).unwrap();

    let expect = async |problem: &str| {
        let at_start = Tls::open(files.clone(), name("p1")).map(drop);
        for error in [at_start.unwrap_err(), running.renew().unwrap_err()] {
            assert!(error.to_string().contains(problem), "{problem}: {error}");
        }

        shake_hands(&running, &other).await.unwrap();
        shake_hands(&other, &running).await.unwrap();
        running.credentials().validity(&name("p1")).unwrap();
    };

    let replace = |change| drop(issue(&dir, &ours, "p1", change));
    replace(|params| params.not_after = date_time_ymd(2020, 1, 1));
    expect("expired on 2020-01-01").await;

    replace(|params| params.not_before = date_time_ymd(3000, 1, 1));
    expect("not valid before 3000-01-01").await;

    replace(|params| params.extended_key_usages = vec![Usage::ServerAuth]);
    expect("serverAuth and clientAuth").await;

    replace(|params| params.extended_key_usages = vec![Usage::ClientAuth]);
    expect("serverAuth and clientAuth").await;

    replace(|params| params.subject_alt_names.clear());
    expect("is not valid for p1").await;

    drop(issue(&dir, &new_authority(), "p1", |_| {}));
    expect("no trusted authority has signed").await;

    replace(|_| {});
    dir.write("p1.key", &KeyPair::generate().unwrap().serialize_pem());
    expect("does not belong to the private key").await;

    replace(|params| params.not_after = date_time_ymd(3000, 1, 1));
    running.renew().unwrap();
    let validity = |credentials: &Credentials| credentials.validity(&name("p1")).unwrap();
    assert_eq!(validity(&running.credentials()), validity(&files));
}

#[test]
fn intermediate_certificate_limits_the_validity() {
    let dir = Dir::new();
    let root = authority(&dir, &[]);

    let mut params = authority_params("intermediate");
    let end = date_time_ymd(3000, 1, 1);
    params.not_after = end;
    let middle = CertifiedIssuer::signed_by(params, KeyPair::generate().unwrap(), &root).unwrap();

    let files = issue(&dir, &middle, "p1", |_| {});
    let own = fs::read_to_string(dir.0.path().join("p1.pem")).unwrap();
    dir.write("p1.pem", &(own + &middle.pem()));

    let (_, until) = files.validity(&name("p1")).unwrap().unwrap();
    let until = until.duration_since(std::time::UNIX_EPOCH).unwrap();
    assert_eq!(until.as_secs(), end.unix_timestamp().cast_unsigned());
}

/// These are the examples of SECURITY.md.
#[test]
fn wildcard_stands_for_one_label() {
    let dir = Dir::new();
    let ours = authority(&dir, &[]);
    let matches = |pattern, node| issue(&dir, &ours, pattern, |_| {}).validity(&name(node)).is_ok();

    assert!(matches("*.prod.example", "web1.prod.example"));
    assert!(matches("*.prod.example", "WEB1.Prod.example"));

    assert!(!matches("*.prod.example", "web1"));
    assert!(!matches("*.prod.example", "a.web1.prod.example"));
    assert!(!matches("*", "web1"));
    assert!(!matches("web*", "web1"));
    assert!(!matches("*.internal", "web1.internal"));
}

/// The certificate from a group key expires, so a node has to renew it without the file, too.
#[tokio::test]
async fn certificate_is_renewed_without_the_key_file() {
    let dir = Dir::new();
    let key = dir.key("group.key");
    let node = Tls::open(key.clone(), name("p1")).unwrap();
    let other = Tls::open(key, name("p2")).unwrap();
    let before = node.configs();

    fs::remove_file(dir.0.path().join("group.key")).unwrap();
    node.renew().unwrap_err();

    assert!(!std::sync::Arc::ptr_eq(&before, &node.configs()));
    shake_hands(&node, &other).await.unwrap();
}

/// With certificates, a node can only use its own name.
#[tokio::test]
async fn certificate_is_valid_for_one_name() {
    let dir = Dir::new();
    authority(&dir, &["p1", "p2"]);
    let of = |name: &str| {
        let file = |extension: &str| dir.0.path().join(format!("{name}.{extension}"));
        Credentials::certificates(dir.0.path().join("ca.pem"), file("pem"), file("key"))
    };

    let refused = builder("p3", &[]).credentials(of("p2")).start().await.unwrap_err();
    assert!(matches!(refused, StartError::Credentials(CredentialsError::OtherName { .. })));

    let p1 = builder("p1", &[]).credentials(of("p1")).start().await.unwrap();
    let mut server_events = p1.events();
    let p2 = builder("p2", &[&p1]).credentials(of("p2")).start().await.unwrap();
    sees(&p2, "p1", PeerState::Up).await;
    p2.leave().await;

    // A node with the certificate of p2 uses the name p3.
    let tls = Tls::open(of("p2"), name("p2")).unwrap();
    let io = connect(p1.listen_addr(), OpenSockets::new().0).await.unwrap();
    let mut io = handshake::dial(&tls, io).await.unwrap();
    io.stream().write_all(&[&PREFACE[..], &framed(&hello(&p1, "p3", 9))].concat()).await.unwrap();

    let answer = Reader::default().frame(io.stream(), ANSWER_BYTES_MAX).await.unwrap().unwrap();
    let refused = Kind::Refused(v1::Refused {
        reason: "the certificate is not valid for p3".into(),
        ..<_>::default()
    });
    assert_eq!(v1::Answer::decode(answer).unwrap().kind, Some(refused));
    logs(&mut server_events, "was refused: the certificate is not valid for p3").await;
    p1.leave().await;
}

/// Clients without TLS are accepted on the same port, but not trusted.
#[tokio::test]
async fn client_with_key_is_trusted() {
    let dir = Dir::new();
    let key = dir.key("group.key");
    let other = dir.key("other.key");
    let (guests, mut arrived) = mpsc::channel(1);
    let builder = builder("node", &[]).credentials(key.clone()).guests(guests);
    let node = builder.start().await.unwrap();
    let called = async || TcpStream::connect(node.listen_addr()).await.unwrap();

    let serve = async {
        let served = soon("the guest", arrived.recv()).await.unwrap();
        assert!(served.is_trusted());
        let mut served = served.open().await.unwrap();
        let asked = served.read_u8().await.unwrap();
        served.write_u8(asked + 1).await.unwrap();
        served.shutdown().await.unwrap();
        soon("another guest", arrived.recv()).await.unwrap().open().await.map(drop).unwrap_err()
    };

    let call = async {
        let mut guest = key.call(called().await, b"h2").await.unwrap();
        guest.write_u8(7).await.unwrap();
        assert_eq!(guest.read_u8().await.unwrap(), 8);
        other.call(called().await, b"h2").await.map(drop).unwrap_err()
    };

    let (refused, at_client) = join!(serve, call);
    assert!(refused.to_string().contains("different key"), "{refused}");
    assert!(at_client.to_string().contains("different key"), "{at_client}");
    node.leave().await;
}

/// The node refuses invalid data before it needs much memory, and closes each connection without a reset.
#[tokio::test]
async fn invalid_handshake_is_refused() {
    let dir = Dir::new();
    let tls = Tls::open(dir.key("group.key"), name("node")).unwrap();

    // A record with the beginning of a handshake that claims to have 16 MiB.
    let endless = [&[22, 3, 1, 0x40, 0, 1, 0xff, 0xff, 0xff][..], &[0; 0x4000 - 4]].concat();
    let wrong = [vec![22; 100], b"\x16GET / HTTP/1.1\r\n\r\n".to_vec(), endless];

    for first in wrong {
        let (mut outsider, accepted) = socket_pair().await;
        outsider.write_all(&first).await.unwrap();

        let refused = soon("the end", handshake::answer(&tls, accepted, true)).await;
        assert!(matches!(refused, Err(HandshakeError::NoTls)));
        // The caller can read the answer completely.
        soon("the end", outsider.read_to_end(&mut Vec::new())).await.unwrap();
    }
}
