//! Runs short soak tests with fixed seeds, and tests the loss of managers, disks and quorum.

mod cycles;
mod faults;
mod keys;
mod leader;
