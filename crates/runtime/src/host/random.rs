//! Random numbers. Keys and TLS do not use these, but those of the cryptographic library.

use std::{
    hash::{BuildHasher as _, RandomState},
    io,
};

/// Returns random bytes from the system.
pub(crate) fn bytes<const N: usize>() -> io::Result<[u8; N]> {
    return_if_simulated!(process => Ok([(); N].map(|()| process.random() as u8)));

    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).map_err(|error| io::Error::other(error.to_string()))?;
    Ok(bytes)
}

/// Returns a random number, usually without a system call.
pub fn number() -> u64 {
    return_if_simulated!(process => process.random());
    RandomState::new().hash_one(())
}

/// Like [`number`], but a process and its forked child never draw the same ones.
pub fn number_from_system() -> u64 {
    return_if_simulated!(process => process.random());
    getrandom::u64().unwrap_or_else(|_| number())
}
