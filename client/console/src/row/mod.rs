//! Table rows for nodes, services, tasks and networks.
//!
//! Rows are compared to decide what to send, so they contain no relative times.

mod network;
mod node;
mod service;
mod task;

pub use network::NetworkRow;
pub use node::NodeRow;
pub(crate) use service::count;
pub use service::{ServiceRow, UpdateRow};
pub use task::TaskRow;
pub(crate) use task::{Address, TaskContext};

use serde::Serialize;
use std::time::Duration;
use weft_proto::wire;

/// How long a task may take to start before that counts as a problem.
const START_TIMEOUT: Duration = Duration::from_secs(15);

/// Health of an object, which determines the color and order of its row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Health {
    /// Needs attention.
    Bad,
    /// Works, but is at risk; or its problem is muted.
    Warning,
    /// In transition.
    Working,
    /// Healthy.
    Good,
    /// Finished and kept as history, or stopped.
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

/// Returns the stack name from an object's labels; empty if there is none.
pub(crate) fn stack(labels: &[wire::Label]) -> String {
    use weft_proto::spec::{DOCKER_STACK_LABEL, STACK_LABEL};
    let value = |key| labels.iter().find(|label| label.key == key);
    let label = value(STACK_LABEL).or_else(|| value(DOCKER_STACK_LABEL));
    label.map(|label| label.value.clone()).unwrap_or_default()
}
