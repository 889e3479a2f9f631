//! Tests the checkers of recorded histories.
#![expect(clippy::unwrap_used, reason = "test helpers fail by panicking")]

mod registers;
mod watchers;
