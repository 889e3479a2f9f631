//! Fuzzes the SNI parser: more input must never change a result that was already complete.
#![no_main]

use client_hello::{Hello, read_hello};
use libfuzzer_sys::fuzz_target;

// Included by path, because the whole router takes minutes to build.
#[path = "../../../worker/router/src/tls/client_hello.rs"]
mod client_hello;

fuzz_target!(|bytes: &[u8]| {
    let hello = read_hello(bytes);
    let half = read_hello(&bytes[..bytes.len() / 2]);
    assert!(half == hello || half == Hello::Incomplete, "{half:?}, then {hello:?}");
});
