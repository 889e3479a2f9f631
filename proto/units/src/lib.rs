//! Parses and formats sizes and durations, for flags, Compose files and route labels alike. The syntax
//! is Docker's. Errors are messages for the user that show the expected format.
#![forbid(unsafe_code)]

mod decimal;
mod duration;
pub mod format;
mod size;

pub use duration::{duration, millis};
pub use size::bytes;
