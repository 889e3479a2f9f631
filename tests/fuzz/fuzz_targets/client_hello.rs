//! Reads the server name of TLS connections. More bytes never change what was found in the first ones.
#![no_main]

use client_hello::{Hello, read_hello};
use libfuzzer_sys::fuzz_target;

// By its file: the router around it needs minutes to build.
#[path = "../../../worker/router/src/tls/client_hello.rs"]
mod client_hello;

fuzz_target!(|bytes: &[u8]| {
    let hello = read_hello(bytes);
    let half = read_hello(&bytes[..bytes.len() / 2]);
    assert!(half == hello || half == Hello::Partial, "{half:?}, then {hello:?}");
});
