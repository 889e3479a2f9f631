//! Converts and validates GPUs and requests for them.

use crate::convert::ConvertError;
use crate::convert::field::{self, shown};
use crate::spec::{Gpu, GpuRequest, GpuSelection};
use crate::wire;
use std::num::NonZeroU32;

/// Maximum number of GPUs of a node. Eight cards with seven partitions each are 56.
const MAX_GPUS: usize = 256;
/// Maximum number of other names of a GPU. Vendors give one.
const MAX_ALIASES: usize = 4;
/// Maximum length of a name. One with a UUID has about 60 characters.
const MAX_NAME: usize = 128;

impl From<&GpuRequest> for wire::GpuRequest {
    fn from(request: &GpuRequest) -> Self {
        let (count, ids) = match &request.devices {
            GpuSelection::All => (0, Vec::new()),
            GpuSelection::Count(count) => (count.get(), Vec::new()),
            GpuSelection::Ids(ids) => (0, ids.clone()),
        };
        Self { driver: request.driver.clone().unwrap_or_default(), count, ids }
    }
}

impl TryFrom<wire::GpuRequest> for GpuRequest {
    type Error = ConvertError;

    fn try_from(wire: wire::GpuRequest) -> Result<Self, ConvertError> {
        let wire::GpuRequest { driver, count, ids } = wire;
        if !driver.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-') {
            let problem = format!("invalid driver {}: expected one like nvidia", shown(&driver));
            return Err(ConvertError::at("driver", problem));
        }
        let ids = field::list("ids", ids, |id| match is_name(&id) {
            true => Ok(id),
            false => Err(ConvertError::new(format!(
                "invalid GPU {}: expected an index, a UUID or a name like nvidia.com/gpu=0",
                shown(&id)
            ))),
        })?;
        let devices = match (NonZeroU32::new(count), ids.is_empty()) {
            (None, true) => GpuSelection::All,
            (None, false) => GpuSelection::Ids(ids),
            (Some(count), true) => GpuSelection::Count(count),
            (Some(_), false) => {
                return Err(ConvertError::at("count", "give a count or IDs of GPUs, not both"));
            }
        };
        Ok(Self { driver: (!driver.is_empty()).then_some(driver), devices })
    }
}

fn is_name(text: &str) -> bool {
    let allowed = |c: char| c.is_ascii_alphanumeric() || "._-:/=".contains(c);
    (1..=MAX_NAME).contains(&text.len()) && text.chars().all(allowed)
}

pub(super) fn wire_gpus(gpus: &[Gpu]) -> Vec<wire::Gpu> {
    gpus.iter().cloned().map(|Gpu { name, aliases }| wire::Gpu { name, aliases }).collect()
}

/// Reads the GPUs that a node reports. They are replicated, so what is too large is dropped.
pub(super) fn read_gpus(wire: Vec<wire::Gpu>) -> Vec<Gpu> {
    let read = |wire::Gpu { name, aliases }| {
        let aliases = aliases.into_iter().filter(|alias| is_name(alias)).take(MAX_ALIASES);
        is_name(&name).then(|| Gpu { name, aliases: aliases.collect() })
    };
    wire.into_iter().filter_map(read).take(MAX_GPUS).collect()
}
