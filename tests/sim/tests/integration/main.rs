//! Simulates clusters with fixed seeds.
#![expect(clippy::expect_used, reason = "test helpers fail by panicking")]

mod injected_bugs;
mod outages;
mod regressions;
mod seeds;
mod sick_machines;
