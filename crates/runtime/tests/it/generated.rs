//! Checks that the generated protobuf code is up to date. With `UPDATE_PROTO=1`, it writes the code instead.
//! The code is part of the repository, so that a build needs no protobuf compiler.

use std::{env, fs, path::Path};

#[test]
fn generated_code_is_fresh() {
    let home = Path::new(env!("CARGO_MANIFEST_DIR"));
    let out = tempfile::tempdir().unwrap();
    let descriptors =
        protox::compile([home.join("proto/roundelay.proto")], [home.join("proto")]).unwrap();
    prost_build::Config::new().bytes(["."]).out_dir(out.path()).compile_fds(descriptors).unwrap();
    let fresh = fs::read_to_string(out.path().join("roundelay.v1.rs")).unwrap();

    let path = home.join("src/generated/roundelay.v1.rs");
    if env::var_os("UPDATE_PROTO").is_some_and(|value| value == "1") {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, fresh).unwrap();
        return;
    }

    let kept = fs::read_to_string(&path).unwrap_or_default();
    assert!(kept == fresh, "{} is stale: run `make proto`", path.display());
}
