//! Checksums and atomic replacement for the small files of the data directory.

use std::{
    fs::{self, File},
    io::{self, Write as _},
    path::Path,
};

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

/// Replaces a file. After a crash, it has either the old or the new content.
pub(super) fn replace(path: &Path, content: &[u8]) -> io::Result<()> {
    let unfinished = path.with_added_extension("new");
    let mut file = File::create(&unfinished)?;
    file.write_all(content)?;
    file.sync_data()?;
    fs::rename(unfinished, path)
}
