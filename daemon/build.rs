//! Links unoptimized builds of `weft` at a fixed address.
//!
//! They have half a million relocations, which cause more than half of a short command's page
//! faults, and those are slow in a guest. Tests start thousands of commands. Release builds stay
//! position-independent.

#[expect(clippy::disallowed_methods, reason = "Cargo names the profile only in this variable")]
fn main() {
    println!("cargo:rerun-if-changed=build.rs");
    if std::env::var("PROFILE").is_ok_and(|profile| profile == "debug") {
        println!("cargo:rustc-link-arg-bins=-no-pie");
    }
}
