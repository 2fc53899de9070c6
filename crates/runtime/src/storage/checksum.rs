//! Checksums for the small files of the data directory.

/// Encodes a message after its checksum.
pub(super) fn seal(message: &impl prost::Message) -> Vec<u8> {
    let body = message.encode_to_vec();
    [&crc32fast::hash(&body).to_be_bytes()[..], &body].concat()
}

/// Returns the encoded message, if its checksum is correct.
pub(super) fn unseal(bytes: &[u8]) -> Option<&[u8]> {
    let (checksum, body) = bytes.split_first_chunk()?;
    (crc32fast::hash(body) == u32::from_be_bytes(*checksum)).then_some(body)
}
