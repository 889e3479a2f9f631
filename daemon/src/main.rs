//! The `weft` binary.
#![forbid(unsafe_code)]

#[cfg_attr(
    target_os = "linux",
    expect(dead_code, reason = "compiled so that every build checks it")
)]
mod client_only;

use std::process::ExitCode;

/// The daemon allocates many small objects of different sizes. Configured in `.cargo/config.toml`.
#[cfg(all(target_os = "linux", feature = "jemalloc"))]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> ExitCode {
    #[cfg(target_os = "linux")]
    return weft::main();
    #[cfg(not(target_os = "linux"))]
    return client_only::main();
}
