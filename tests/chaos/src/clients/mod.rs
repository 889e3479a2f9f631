//! Measures failover as clients see it.

pub(crate) mod connected;
mod public_name;
mod without_managers;

pub use connected::through_power_cuts;
pub use without_managers::without_managers;
