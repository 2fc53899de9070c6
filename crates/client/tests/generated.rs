//! Checks that the generated code of the API is up to date. It is committed, so that a build needs
//! no protobuf compiler. With `UPDATE_PROTO=1`, the test updates it.

#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

use prost::Message as _;
use std::{env, fs, path::Path};

#[test]
fn generated_code_is_fresh() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let out = tempfile::tempdir().unwrap();
    let descriptors =
        protox::compile([root.join("proto/client.proto")], [root.join("proto")]).unwrap();
    let encoded = descriptors.encode_to_vec();
    tonic_prost_build::configure()
        .bytes(".")
        .codec_path("super::super::Codec")
        .build_transport(false)
        .emit_rerun_if_changed(false)
        .out_dir(out.path())
        .compile_fds(descriptors)
        .unwrap();
    let fresh = fs::read_to_string(out.path().join("roundelay.client.v1.rs")).unwrap();

    for (extension, fresh) in [("rs", fresh.into_bytes()), ("bin", encoded)] {
        let path = root.join(format!("src/generated/roundelay.client.v1.{extension}"));
        if env::var_os("UPDATE_PROTO").is_some_and(|value| value == "1") {
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(&path, fresh).unwrap();
            continue;
        }
        let committed = fs::read(&path).unwrap_or_default();
        assert!(committed == fresh, "{} is stale: run `make proto`", path.display());
    }
}
