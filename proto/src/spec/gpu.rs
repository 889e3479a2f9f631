//! Defines the GPUs of a node and a task's request for some, and chooses among them. GPUs are named
//! as in the Container Device Interface (CDI): `VENDOR/gpu=ID`.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::num::NonZeroU32;

/// The ID that stands for all GPUs, in Docker's options and in the CDI files of vendors.
pub const ALL_GPUS: &str = "all";

/// A GPU of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gpu {
    /// The CDI name by which tasks get it: one that is not an index, if it has such a name.
    pub name: String,
    /// Its other CDI names, such as `nvidia.com/gpu=0`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub aliases: Vec<String>,
}

impl Gpu {
    /// Returns all of its CDI names.
    pub fn names(&self) -> impl Iterator<Item = &String> {
        [&self.name].into_iter().chain(&self.aliases)
    }

    /// Checks for an ID, with or without `VENDOR/gpu=`.
    fn has_id(&self, wanted: &str) -> bool {
        let (wanted_kind, wanted) = split(wanted);
        self.names().map(|name| split(name)).any(|(kind, id)| {
            (wanted_kind.is_none() || wanted_kind == kind) && [id, ALL_GPUS].contains(&wanted)
        })
    }
}

fn split(name: &str) -> (Option<&str>, &str) {
    name.split_once('=').map_or((None, name), |(kind, id)| (Some(kind), id))
}

/// The GPUs that a task gets.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GpuRequest {
    /// The vendor without its top-level domain, as in `nvidia`; `None`: any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub driver: Option<String>,
    /// Which of that vendor's.
    pub devices: GpuSelection,
}

/// Which GPUs of its node a task gets.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum GpuSelection {
    /// All of them, shared.
    All,
    /// This many that no other task has reserved.
    Count(NonZeroU32),
    /// Those with these IDs, shared.
    Ids(Vec<String>),
}

impl GpuRequest {
    /// Whether a task reserves the GPUs that it gets.
    pub fn reserves(&self) -> bool {
        matches!(self.devices, GpuSelection::Count(_))
    }

    /// Returns those of a node's GPUs that are of the requested vendor.
    pub fn candidates<'a>(&'a self, gpus: &'a [Gpu]) -> impl Iterator<Item = &'a Gpu> + Clone {
        gpus.iter().filter(|gpu| {
            self.driver.is_none() || gpu.name.split(['.', '/']).next() == self.driver.as_deref()
        })
    }

    /// Chooses among a node's GPUs, and returns their CDI names; `None` if they do not suffice.
    pub fn choose(&self, gpus: &[Gpu], is_free: impl Fn(&Gpu) -> bool) -> Option<Vec<String>> {
        let candidates = self.candidates(gpus);
        let name = |gpu: &Gpu| gpu.name.clone();
        match &self.devices {
            GpuSelection::All => {
                Some(candidates.map(name).collect::<Vec<_>>()).filter(|all| !all.is_empty())
            }
            GpuSelection::Count(count) => {
                let count = usize::try_from(count.get()).ok()?;
                let free = candidates.filter(|gpu| is_free(gpu)).take(count);
                Some(free.map(name).collect::<Vec<_>>()).filter(|free| free.len() == count)
            }
            GpuSelection::Ids(ids) => {
                let exist = ids.iter().all(|id| candidates.clone().any(|gpu| gpu.has_id(id)));
                let named = candidates.filter(|gpu| ids.iter().any(|id| gpu.has_id(id)));
                exist.then(|| named.map(name).collect())
            }
        }
    }

    /// Whether a node with these GPUs suffices, if all are free.
    pub fn fits(&self, gpus: &[Gpu]) -> bool {
        self.choose(gpus, |_| true).is_some()
    }
}

/// What a node needs for it: `2 nvidia GPUs`, `GPU 0 and 1`, `GPUs`.
impl fmt::Display for GpuRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let vendor = self.driver.as_ref().map(|name| format!("{name} ")).unwrap_or_default();
        match &self.devices {
            GpuSelection::All => write!(f, "{vendor}GPUs"),
            GpuSelection::Count(NonZeroU32::MIN) => write!(f, "1 {vendor}GPU"),
            GpuSelection::Count(count) => write!(f, "{count} {vendor}GPUs"),
            GpuSelection::Ids(ids) => write!(f, "{vendor}GPU {}", ids.join(" and ")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Chooses on a node whose first GPU is reserved.
    fn choose(driver: &str, devices: GpuSelection) -> Option<String> {
        let gpu = |name: &str, alias: &str| Gpu { name: name.into(), aliases: vec![alias.into()] };
        let gpus = [
            gpu("nvidia.com/gpu=0", "nvidia.com/gpu=GPU-aa"),
            gpu("nvidia.com/gpu=1", "nvidia.com/gpu=GPU-bb"),
            gpu("amd.com/gpu=0", "amd.com/gpu=cc"),
        ];
        let driver = (!driver.is_empty()).then(|| driver.to_owned());
        let chosen = GpuRequest { driver, devices }.choose(&gpus, |gpu| *gpu != gpus[0])?;
        Some(chosen.join(" ").replace(".com/gpu=", ""))
    }

    #[test]
    fn a_count_takes_free_gpus_of_its_vendor() {
        let count = |count| GpuSelection::Count(NonZeroU32::new(count).unwrap());
        assert_eq!(choose("", count(1)).unwrap(), "nvidia1");
        assert_eq!(choose("amd", count(1)).unwrap(), "amd0");
        assert_eq!(choose("nvidia", count(2)), None);
    }

    #[test]
    fn without_a_count_gpus_are_shared_but_must_exist() {
        let ids = |ids: &[&str]| GpuSelection::Ids(ids.iter().map(|id| (*id).into()).collect());
        assert_eq!(choose("nvidia", GpuSelection::All).unwrap(), "nvidia0 nvidia1");
        assert_eq!(choose("intel", GpuSelection::All), None);
        assert_eq!(choose("nvidia", ids(&["0", "GPU-aa"])).unwrap(), "nvidia0");
        assert_eq!(choose("", ids(&["amd.com/gpu=0"])).unwrap(), "amd0");
        assert_eq!(choose("", ids(&["nvidia.com/gpu=all"])).unwrap(), "nvidia0 nvidia1");
        assert_eq!(choose("", ids(&["0", "2"])), None);
    }
}
