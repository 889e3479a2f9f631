//! Cleans up after a test run: removes rigs whose processes were killed, and fails if anything is
//! left.
#![forbid(unsafe_code)]

use std::process::ExitCode;
use weft_proto::error_chain::error_chain;

fn main() -> ExitCode {
    let swept = weft_rig::teardown::sweep().map_err(|error| vec![error_chain(&error)]);
    let left = swept.and_then(|swept| {
        for tag in swept {
            println!("removed {tag}, whose process was killed");
        }
        weft_rig::leftovers::of_dead_tests().map_err(|error| vec![error_chain(&error)])
    });
    match left {
        Ok(left) if left.is_empty() => {
            weft_rig::teardown::tidy();
            ExitCode::SUCCESS
        }
        Ok(lines) | Err(lines) => {
            eprintln!("tests left behind:\n{}", lines.join("\n"));
            ExitCode::FAILURE
        }
    }
}
