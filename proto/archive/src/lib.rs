//! Copies files by tar archives, with the rules of `docker cp`. Used on both sides: in tasks, and where a
//! person copies to or from.
#![forbid(unsafe_code)]

mod pack;
mod place;
mod unpack;

pub use pack::{describe, pack};
pub use place::{BadDestination, Existing, Placement, existing, place};
pub use unpack::{Unpack, unpack};

use std::io;

/// Formats an error with its causes, which say what the operating system refused.
pub fn explain(error: &io::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.get_ref().and_then(|inner| inner.source());
    while let Some(inner) = cause {
        let said = inner.to_string();
        if !text.contains(&said) {
            text = format!("{text}: {said}");
        }
        cause = inner.source();
    }
    text
}

#[cfg(test)]
mod tests;
