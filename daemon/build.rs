//! Links unoptimized builds of `weft` at a fixed address.
//!
//! They have half a million relocations, which take half of the time of a short command, and far
//! more in a guest. Tests start thousands. Release builds stay position-independent.

#[expect(clippy::disallowed_methods, reason = "Cargo names the profile only in this variable")]
fn main() {
    println!("cargo:rerun-if-changed=build.rs");
    if std::env::var("PROFILE").is_ok_and(|profile| profile == "debug") {
        println!("cargo:rustc-link-arg-bins=-no-pie");
    }
}
