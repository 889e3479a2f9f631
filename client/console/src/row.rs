//! Describes nodes, services, tasks and networks as the page shows them: one row each, in words.
//!
//! Rows are compared to find out what to send, so they hold no times that pass by themselves.

mod network;
mod node;
mod service;
mod task;

pub use network::NetworkRow;
pub use node::NodeRow;
pub(crate) use service::count;
pub use service::{ServiceRow, UpdateRow};
pub(crate) use task::Surroundings;
pub use task::TaskRow;

use serde::Serialize;
use std::time::Duration;
use weft_proto::wire;

/// Time that a task may take to get going before it counts as a problem: longer than a usual start.
const PATIENCE: Duration = Duration::from_secs(15);

/// How something is, for the colour and order of its row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Health {
    /// Somebody has to do something.
    Bad,
    /// On its way.
    Working,
    /// As it should be.
    Good,
    /// Over, and of interest to historians.
    Past,
}

/// A row of a list.
pub(crate) trait Row: Clone + PartialEq + Serialize {
    /// ID of the object.
    fn id(&self) -> &str;
}

macro_rules! rows {
    ($($row:ty),*) => {
        $(impl Row for $row {
            fn id(&self) -> &str {
                &self.id
            }
        })*
    };
}
rows!(NodeRow, ServiceRow, TaskRow, NetworkRow);

/// Name of the stack in an object's labels; empty if it belongs to none.
fn stack(labels: &[wire::Label]) -> String {
    use weft_proto::spec::{DOCKER_STACK_LABEL, STACK_LABEL};
    let value = |key| labels.iter().find(|label| label.key == key);
    let label = value(STACK_LABEL).or_else(|| value(DOCKER_STACK_LABEL));
    label.map(|label| label.value.clone()).unwrap_or_default()
}
