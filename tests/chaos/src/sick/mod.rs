//! Makes the machines of a real cluster sick, one at a time, and checks that the cluster does not make
//! it worse: `make chaos SICK=all`.
//!
//! Three managers and two workers each have their own disk, clock and Docker. What runs is read from the
//! engines and from the answers of tasks, and compared with what Weft shows.

mod checks;
mod disk;
mod faults;
mod image;
mod machine;
mod patroni;
mod plan;
mod redis;
mod run;
mod site;

pub use plan::Sickness;
pub use run::{Options, run};
