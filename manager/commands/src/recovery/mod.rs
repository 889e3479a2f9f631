//! Continues from an older state: that of a lost cluster, or of disks that were put back.

pub mod setback;
pub mod takeover;
mod warnings;
