//! The same tests on other kernels: one that has IPVS and WireGuard built in, and a distribution's, which
//! loads what it is asked for.

use crate::encryption::flow::SLOWER;
use crate::world::BACKEND;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use weft_rig::guest::GuestConfig;
use weft_rig::{Rig, guest};

/// How long all of them may take where starting a thread takes a hundred times as long.
const CEILING: Duration = Duration::from_secs(600);

/// What has to do with parts of a kernel: where each instruction is computed, everything would take
/// too long.
const SMOKE: [&str; 4] =
    ["vip::", "encryption::life::nodes_that_encrypt", "encryption::wire::", "lifetime::clearing"];

#[test]
fn every_other_test_of_this_program_holds_in_a_guest() {
    let rig = rig("dataplane");
    let guest = rig.guest("n1", &GuestConfig::built(&init()).unwrap()).unwrap();
    // All of it holds with nftables on this machine's own kernel.
    for (backend, only) in [("ipvs", &[][..]), ("nftables", &["vip::"])] {
        let mut tests = tests(backend);
        tests.args(only);
        let output = guest.run_within(CEILING, tests).unwrap();
        assert!(output.success(), "with {backend}:\n{}", output.said());
        println!("with {backend}:\n{}", output.stdout);
    }
    rig.down().unwrap();
}

#[test]
fn the_kernel_of_a_distribution_does_as_well_with_the_modules_it_loads() {
    let rig = rig("distribution");
    let parts = GuestConfig::of_distribution(&init()).unwrap();
    let guest = rig.guest("n1", &parts).unwrap();
    let mut tests = tests("ipvs");
    tests.args(SMOKE).env(SLOWER, "20");
    let output = guest.run_within(CEILING, tests).unwrap();
    assert!(output.success(), "{}", output.said());
    println!("{}", output.stdout);
    let mut modules = Command::new("cat");
    modules.arg("/proc/modules");
    let modules = guest.run(modules).unwrap().stdout;
    // None of them was there when the machine started.
    for module in ["ip_vs", "wireguard", "vxlan", "nf_tables"] {
        let loaded = modules.lines().any(|line| line.starts_with(module));
        assert!(loaded, "{module}:\n{modules}");
    }
    rig.down().unwrap();
}

/// This program, without what starts guests.
fn tests(backend: &str) -> Command {
    let mut tests = Command::new(std::env::current_exe().unwrap());
    tests.args(["--test-threads=1", "--skip", "guest::"]);
    tests.env(BACKEND, backend).env("RUST_BACKTRACE", "0");
    tests.current_dir(Path::new(env!("CARGO_MANIFEST_DIR")));
    tests
}

fn rig(name: &str) -> Rig {
    Rig::new(name, &built().join("weft")).unwrap()
}

fn init() -> PathBuf {
    built().join(guest::INIT)
}

/// Where this build's programs are.
fn built() -> PathBuf {
    let me = std::env::current_exe().unwrap();
    me.ancestors().nth(2).unwrap().to_owned()
}
