//! The simulator of the lecture as a WebAssembly module. `engine.js` calls it.
//!
//! The caller writes a request to the address that [`reserve`] returns, calls [`answer`], and reads that many bytes
//! at [`address`]. Both use the same buffer.

#![expect(unsafe_code, reason = "exports need `no_mangle`; there are no unsafe blocks")]

use std::cell::RefCell;

thread_local! {
    static BUFFER: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
}

/// Makes room for a request of this length, and returns its address.
#[unsafe(no_mangle)]
pub extern "C" fn reserve(length: usize) -> *mut u8 {
    BUFFER.set(vec![0; length]);
    address()
}

/// Replaces the request by its answer, and returns the length of that.
#[unsafe(no_mangle)]
pub extern "C" fn answer() -> usize {
    let answer = roundelay_lecture::answer(&BUFFER.take()).into_bytes();
    let length = answer.len();
    BUFFER.set(answer);
    length
}

/// Returns the address of the buffer.
#[unsafe(no_mangle)]
pub extern "C" fn address() -> *mut u8 {
    BUFFER.with_borrow_mut(Vec::as_mut_ptr)
}
