//! Uses the API from Python, with nothing but `client.proto`.

use super::{Pair, is_there};
use std::{path::Path, process::Command};

#[test]
fn python_client_covers_the_api() {
    let needed = "import grpc_tools, grpc_health, grpc_reflection";
    let packages = "Python with grpcio-tools, grpcio-health-checking and grpcio-reflection";
    if !is_there(packages, "python3", &["-c", needed]) {
        return;
    }
    let pair = Pair::start();
    let home = Path::new(env!("CARGO_MANIFEST_DIR"));
    let (stubs, protos) = (pair.dir.path(), home.join("../agent/proto"));
    let python = |args: &[&str]| {
        let done = Command::new("python3").args(args).output().unwrap();
        let said = String::from_utf8_lossy(&done.stderr).into_owned();
        assert!(done.status.success(), "{args:?}: {said}");
        String::from_utf8(done.stdout).unwrap()
    };
    let [from, out, services] =
        [("-I", protos.as_path()), ("--python_out=", stubs), ("--grpc_python_out=", stubs)]
            .map(|(flag, path)| format!("{flag}{}", path.display()));
    python(&["-m", "grpc_tools.protoc", &from, &out, &services, "client.proto"]);
    let client = home.join("tests/it/operations/client.py").display().to_string();
    let said = python(&[&client, &pair.at(0), &pair.at(1), &stubs.display().to_string()]);
    assert_eq!(said, "all is well\n");
    pair.leave();
}
