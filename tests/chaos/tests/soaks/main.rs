//! Runs short soak tests with fixed seeds, and tests the loss of managers, disks and quorum.

mod blackouts;
mod clients;
mod cycles;
mod data;
mod data_life;
mod faults;
mod keys;
mod leader;
mod releases;
mod sick;
