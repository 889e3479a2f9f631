//! Links unoptimized builds of `weft` at a fixed address.
//!
//! They have half a million relocations, which cause more than half of a short command's page
//! faults, and those are slow in a guest. Tests start thousands of commands. Release builds stay
//! position-independent.

#[expect(
    clippy::disallowed_methods,
    reason = "Cargo names the profile and the system only in variables"
)]
fn main() {
    println!("cargo:rerun-if-changed=build.rs");
    let is = |name, value| std::env::var(name).is_ok_and(|found| found == value);
    if is("PROFILE", "debug") && is("CARGO_CFG_TARGET_OS", "linux") {
        println!("cargo:rustc-link-arg-bins=-no-pie");
    }
}
