//! Runs as the init process (PID 1) of a guest; the kernel starts it with the host's directory as
//! its argument. A guest with a system of its own starts it as a service, with `--in-system`.
#![forbid(unsafe_code)]

use std::path::Path;
use std::process::ExitCode;

fn main() -> ExitCode {
    let mut args = std::env::args_os().skip(1);
    let Some(dir) = args.next() else {
        eprintln!("weft-rig-init: started by a guest's kernel, with the directory of its host");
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
