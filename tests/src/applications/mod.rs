//! Runs the real applications of `tests/applications` under Docker Compose or on Weft, and checks
//! them from outside with their own clients.

mod application;
mod client;
mod cpu_limit;
mod faults;
mod images;
mod judge;
mod move_in;
mod outcome;
mod run;
mod site;
mod table;
mod verdicts;
mod vpn;

pub use application::Application;
pub use images::Images;
pub use judge::Judge;
pub use move_in::{MoveIn, Scenario};
pub use outcome::{Outcome, Verdict};
pub use run::Run;
pub use site::Orchestrator;
pub use table::table;
pub use verdicts::{Disturbance, check_verdicts};
pub use vpn::{VpnCase, VpnJudge};

/// Returns the path of a file in `tests/`.
fn in_tests(path: &str) -> std::path::PathBuf {
    std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join(path)
}
