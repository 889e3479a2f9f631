//! Runs the task supervisor as a program of its own; see `weft_worker::runtime::shim`.
#![forbid(unsafe_code)]

use std::process::ExitCode;
use std::time::SystemTime;
use weft_worker::encryption::ENCRYPTOR;

fn main() -> ExitCode {
    let mut args = std::env::args_os().skip(1).peekable();
    if args.peek().is_some_and(|verb| verb == ENCRYPTOR) {
        return weft_worker::encryption::main(args);
    }
    weft_worker::runtime::shim::main(args, real_now)
}

#[expect(clippy::disallowed_methods, reason = "the edge of the program: here the clock is chosen")]
fn real_now() -> SystemTime {
    SystemTime::now()
}
