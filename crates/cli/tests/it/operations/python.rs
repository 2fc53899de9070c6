//! Uses the API from Python, with nothing but `client.proto`.

use crate::harness::{Group, is_available};

#[test]
fn python_client_covers_the_api() {
    let packages = "Python with grpcio-tools, grpcio-health-checking and grpcio-reflection";
    if !is_available(packages, "python3 -c import grpc_tools, grpc_health, grpc_reflection") {
        return;
    }
    let (mut group, home) = (Group::joined(2, ""), env!("CARGO_MANIFEST_DIR"));
    let protoc = "python3 -m grpc_tools.protoc --python_out=. --grpc_python_out=.";
    group.dir.shell(&format!("{protoc} -I'{home}/../client/proto' client.proto"));
    let client = format!("python3 '{home}/tests/it/operations/client.py'");
    let output = group.dir.shell(&format!("{client} {} {} .", group.address(0), group.address(1)));
    assert_eq!(output, "all is well\n");
    group.stop();
}
