//! Test data.

use weft_proto::TaskId;

pub(crate) fn task_id(n: u32) -> TaskId {
    TaskId::from_entropy(n.into())
}
