//! The calls between agents: `proto/peer.proto`.

use roundelay_client::{
    api::{ANSWER_BYTES_MAX, MESSAGE_BYTES_MAX},
    connection::{Agent, Connection},
};

#[allow(
    clippy::pedantic,
    clippy::allow_attributes_without_reason,
    dead_code,
    unreachable_pub,
    reason = "generated code documents itself in the .proto file"
)]
mod generated {
    include!("generated/roundelay.peer.v1.rs");
}

pub(crate) use generated::*;

/// Calls another agent. Clones share the connection.
pub(crate) type Client = peer_client::PeerClient<Connection>;

/// Returns a client that uses the connection to this agent.
pub(crate) fn client(agent: &Agent) -> Client {
    Client::with_origin(agent.connection.clone(), Connection::origin())
        .max_decoding_message_size(ANSWER_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX)
}
