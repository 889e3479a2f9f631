//! Reuses the proptest strategies of `weft-proto`.

pub(crate) use weft_proto::convert::*;

#[path = "../../../../proto/src/convert/arbitrary.rs"]
mod arbitrary;
#[path = "../../../../proto/src/convert/arbitrary_container.rs"]
mod arbitrary_container;
#[path = "../../../../proto/src/convert/arbitrary_service.rs"]
pub(crate) mod arbitrary_service;
#[path = "../../../../proto/src/convert/arbitrary_volume_job.rs"]
mod arbitrary_volume_job;
