//! Collects metrics, and writes them in Prometheus' text format.
//!
//! Counters are plain atomics stored next to what they count. Each component with metrics is a
//! [`Source`], and is added to a [`Registry`] when it starts. The registry renders the page.

mod count;
mod histogram;
mod page;
mod registry;

pub use count::{Counter, Counts, Open, OpenCount};
pub use histogram::Histogram;
pub use page::{Family, Kind, Labels, Page, Value};
pub use registry::{Registration, Registry, Source};
