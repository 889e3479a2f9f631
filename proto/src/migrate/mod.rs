//! Reads what releases up to 0.6.0 stored about their defaults, and writes down as labels what stored
//! data or a hidden site depends on. Pure.
//!
//! Those releases had three *generations* of defaults, and three switches. The values here are opaque to
//! the rest of Weft, and are stored again as they were read: replicas of 0.6.0 must hold the same bytes.
//! For that reason, nothing is migrated while an entry of the log is decoded or applied.

mod generation;
mod labels;
mod settings;

pub use generation::{Generation, Hostnames};
pub use labels::{Migration, lacks_traefik_enable};
pub use settings::FormerSettings;
