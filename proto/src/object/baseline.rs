//! Defines how the routes of a service have answered, which a release compares with.

use std::collections::BTreeMap;

/// The answers before a release.
pub type Baseline = BTreeMap<HttpEndpoint, Answers>;

/// Requests that should get similar answers.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct HttpEndpoint {
    /// Weft sends them itself.
    pub is_probe: bool,
    /// Method and start of the path, without IDs: `GET /orders/*`.
    pub name: String,
}

/// Counts the answers to some requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Answers {
    /// All requests.
    pub requests: u32,
    /// Those with a status of 5xx, or without an answer.
    pub errors: u32,
    /// Those with a status of 4xx.
    pub rejected: u32,
}
