//! Checks that the generated code of the calls between agents is up to date. With `UPDATE_PROTO=1`, the test updates it.

#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

use std::{env, fs, path::Path};

const FILE: &str = "roundelay.peer.v1.rs";

#[test]
fn generated_code_is_fresh() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let out = tempfile::tempdir().unwrap();
    let includes = [root.join("proto"), root.join("../client/proto")];

    tonic_prost_build::configure()
        .bytes(".")
        .extern_path(".roundelay.client.v1", "::roundelay_client::api::v1")
        .codec_path("::roundelay_client::api::Codec")
        .build_transport(false)
        .emit_rerun_if_changed(false)
        .out_dir(out.path())
        .compile_fds(protox::compile(["peer.proto"], includes).unwrap())
        .unwrap();
    let fresh = fs::read(out.path().join(FILE)).unwrap();

    let path = root.join("src/generated").join(FILE);
    if env::var_os("UPDATE_PROTO").is_some_and(|value| value == "1") {
        fs::write(&path, &fresh).unwrap();
    }
    assert!(fs::read(&path).unwrap() == fresh, "{} is stale: run `make proto`", path.display());
}
