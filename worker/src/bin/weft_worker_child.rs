//! Runs the child processes of a worker, as `weft` does: task supervisors and userspace WireGuard.
#![forbid(unsafe_code)]

use std::process::ExitCode;
use weft_proto::time::{Clock, SystemClock};
use weft_worker_network::encryption::ENCRYPTOR;

fn main() -> ExitCode {
    let mut args = std::env::args_os().skip(1).peekable();
    if args.peek().is_some_and(|verb| verb == ENCRYPTOR) {
        return weft_worker_network::encryption::main(args);
    }
    weft_runtime::shim::main(args, || SystemClock.now())
}
