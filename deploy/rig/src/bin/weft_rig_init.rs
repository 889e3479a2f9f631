//! Runs as the init process (PID 1) of a guest; the kernel starts it with the host's directory as
//! its argument. A guest with its own OS image starts it as a service, with `--in-system`.
#![forbid(unsafe_code)]

use std::path::Path;
use std::process::ExitCode;

fn main() -> ExitCode {
    let mut args = std::env::args_os().skip(1);
    let Some(dir) = args.next() else {
        eprintln!(
            "weft-rig-init: must be started by a guest's kernel, with its host directory as the \
             argument"
        );
        return ExitCode::FAILURE;
    };
    let in_system = args.next().is_some_and(|arg| arg == "--in-system");
    let error = if in_system {
        weft_rig::guest::init::run_in_system(Path::new(&dir))
    } else {
        weft_rig::guest::init::run(Path::new(&dir))
    };
    eprintln!("weft-rig-init: {error}");
    ExitCode::FAILURE
}
