//! Runs the task supervisor as a binary of its own; see `weft_runtime::shim`.
#![forbid(unsafe_code)]

use std::process::ExitCode;
use weft_proto::time::{Clock, SystemClock};

fn main() -> ExitCode {
    weft_runtime::shim::main(std::env::args_os().skip(1), || SystemClock.now())
}
