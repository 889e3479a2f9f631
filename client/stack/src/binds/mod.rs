//! Decides what the bind mounts of a stack become in a cluster. Pure.
//!
//! | A relative source that | Becomes |
//! |---|---|
//! | a service has already as a path of its node | that path |
//! | no service writes to | a secret or config with its files |
//! | a service writes to | a volume, into which its files are deployed |
//! | has data that cannot be sent, on the node that deploys | that path, and a constraint |
//!
//! Where the data is comes before what this machine has, so that no deployment swaps it.

mod apply;
mod content;
mod decide;
mod existing_node_path;
mod host_paths;
mod ignored;
mod names;
mod removals;
mod selinux;
mod source;
mod surroundings;
#[cfg(test)]
mod tests;

pub use apply::{DataPlace, LargeSource, Placed};
pub use surroundings::{Here, NodeData, Surroundings};

use crate::Stack;
use crate::binds::decide::Planner;
use crate::report::{Problems, Report};

impl Stack {
    /// Replaces relative bind mounts by what the nodes can mount, adding to `files` and `volumes`,
    /// and lets nodes create the missing sources of the others.
    ///
    /// # Errors
    /// All mounts that cannot be deployed.
    pub fn place_binds(&mut self, around: &Surroundings<'_>) -> Result<Placed, Problems> {
        let report = Report::default();
        let written = self.clone();
        let sources = source::read(&written, around);
        let planner = Planner { stack: &written, around, sources: &sources };
        let mut placed = Placed::default();
        let mut plans = Vec::new();
        for source in &sources {
            match planner.plan(source, &report) {
                Ok(plan) => plans.push((source, plan)),
                Err(why) => report.reject(&source.bind.place, why),
            }
        }
        decide::check_separated(&plans, &report);
        for (source, plan) in plans {
            placed.removals.extend(removals::describe(source, &plan, around));
            apply::apply(self, source, plan, &mut placed, &report);
        }
        host_paths::create_missing(self, around);
        selinux::hint(self, &report);
        self.binds.clear();
        let (placed, hints) = report.finish(placed)?;
        Ok(Placed { hints, ..placed })
    }
}
