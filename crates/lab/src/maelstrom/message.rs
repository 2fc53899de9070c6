//! The messages of Maelstrom, as its documentation defines them (`doc/protocol.md`,
//! `doc/workloads.md`).

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// A client or node that waits for an answer.
pub(super) struct Caller {
    pub(super) client: String,
    /// The id of the request, or `None` if no answer is expected.
    pub(super) message: Option<u64>,
}

#[derive(Deserialize)]
pub(super) struct Incoming {
    pub(super) src: String,
    pub(super) dest: String,
    pub(super) body: Value,
}

#[derive(Serialize)]
pub(super) struct Outgoing {
    pub(super) src: String,
    pub(super) dest: String,
    pub(super) body: Body,
}

#[derive(Serialize)]
pub(super) struct Body {
    /// The id of the request that this message answers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) in_reply_to: Option<u64>,
    #[serde(flatten)]
    pub(super) reply: Reply,
}

/// The body of an incoming message.
#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(super) enum Request {
    /// The first message that a node receives.
    Init { node_id: String, node_ids: Vec<String> },
    /// The neighbors that Maelstrom suggests. Ignored, since every node can reach all others.
    Topology,
    /// A frame of another node.
    Frame { frame: String },
    /// `echo`: asks for the same value in return.
    Echo { echo: Value },
    /// `unique-ids`: asks for an id.
    Generate,
    /// `broadcast`: adds a value to the set.
    Broadcast { message: Value },
    /// `g-set`: adds a value to the set.
    Add { element: Value },
    /// Values that another node received, to be published with the next batch.
    Collect { values: Vec<Value> },
    /// Reads one key, or everything if there is none.
    Read {
        #[serde(default)]
        key: Value,
    },
    /// `lin-kv`: sets a key.
    Write { key: Value, value: Value },
    /// `lin-kv`: compares and sets a key.
    Cas { key: Value, from: Value, to: Value },
    #[serde(other)]
    Unknown,
}

/// The body of an outgoing message, without its `in_reply_to`.
#[derive(Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(super) enum Reply {
    /// To another node: the frame that TCP would carry, in Base64.
    Frame {
        frame: String,
    },
    /// To another node: values of clients, to be published with the next batch.
    Collect {
        values: Vec<Value>,
    },
    InitOk,
    TopologyOk,
    EchoOk {
        echo: Value,
    },
    GenerateOk {
        id: String,
    },
    BroadcastOk,
    AddOk,
    /// The answer in `broadcast`.
    #[serde(rename = "read_ok")]
    Messages {
        messages: Vec<Value>,
    },
    /// The answer in the other workloads.
    #[serde(rename = "read_ok")]
    Value {
        value: Value,
    },
    WriteOk,
    CasOk,
    Error {
        code: Code,
        text: String,
    },
}

/// Error codes of Maelstrom. All but `Crash` are definite: the operation was not executed and never
/// will be.
#[derive(Clone, Copy)]
pub(super) enum Code {
    NotSupported = 10,
    TemporarilyUnavailable = 11,
    MalformedRequest = 12,
    /// It is unknown whether the operation was executed.
    Crash = 13,
    KeyDoesNotExist = 20,
    PreconditionFailed = 22,
}

impl Serialize for Code {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_u32(*self as u32)
    }
}

impl Reply {
    pub(super) fn error(code: Code, text: impl Into<String>) -> Self {
        Self::Error { code, text: text.into() }
    }
}
