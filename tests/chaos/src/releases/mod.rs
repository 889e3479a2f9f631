//! Releases good and bad versions of stacks under steady requests, and kills clients and leaders
//! meanwhile: `make releases`.
//!
//! Several stacks take their steps side by side on three managers. What runs is read from HTTP responses
//! and from lines that the tasks write themselves. The plan and the judge are pure.

mod judge;
#[cfg(test)]
mod judge_tests;
mod observer;
mod plan;
mod run;
mod site;
mod stack;

pub use run::{Options, run};
