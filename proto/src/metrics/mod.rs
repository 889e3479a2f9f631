//! Counts what happens, and writes it in Prometheus' text format.
//!
//! Counts are plain atomics beside what they count. Each part of the program that has some is a
//! [`Source`]; whoever starts the part hands it a [`Registry`], from which the page is made.

mod count;
mod histogram;
mod page;
mod registry;

pub use count::{Counter, Counts, Open, OpenCount};
pub use histogram::Histogram;
pub use page::{Family, Kind, Labels, Page, Value};
pub use registry::{Registration, Registry, Source};
