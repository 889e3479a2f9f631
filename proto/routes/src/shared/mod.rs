//! Finds what a service's labels refer to outside of themselves: middlewares that other services or
//! the cluster define, and the services that forward authentication calls.
//!
//! Managers run this while they apply the log, so it only looks at keys and lists, and never
//! parses a route.

mod definitions;
mod hide_secrets;
mod resolver;
#[cfg(test)]
mod tests;

pub use crate::shared::hide_secrets::{hidden_label, hide_secrets};
pub use definitions::{defined_guards, defined_middlewares, used_middlewares};
pub use resolver::resolve;

use crate::context::Owner;
use crate::labels::Problem;
use std::collections::{BTreeMap, BTreeSet};

type Labels = BTreeMap<String, String>;

/// A service, as the labels of others see it.
#[derive(Clone, Debug)]
pub struct Peer<'a> {
    /// Its ID.
    pub id: &'a str,
    /// Its full name, such as `shop_web`.
    pub name: &'a str,
    /// Whose service it is.
    pub owner: Owner,
    /// Its labels.
    pub labels: &'a Labels,
    /// Identifiers of its networks.
    pub networks: Vec<&'a str>,
}

/// What a cluster has that labels can refer to.
pub trait Directory {
    /// Returns the options of the cluster's own middlewares, by lowercase `NAME.KEY`.
    fn cluster_middlewares(&self) -> &Labels;

    /// Returns the services that have this name among their [`defined_middlewares`].
    fn definers(&self, middleware: &str) -> Vec<Peer<'_>>;

    /// Returns the services with this name, name in their stack, alias or container name, in any
    /// case.
    fn services_named(&self, name: &str) -> Vec<Peer<'_>>;
}

/// A lowercase name that was looked up among the services of a [`Directory`].
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lookup {
    /// The name of a middleware.
    Middleware(String),
    /// The name of a service.
    Service(String),
}

/// What the labels of a service refer to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct References {
    /// See [`crate::Context::middlewares`].
    pub middlewares: Labels,
    /// See [`crate::Context::services`].
    pub services: Labels,
    /// The IDs of those services, with the ports that are called.
    pub calls: BTreeSet<(String, u16)>,
    /// Why something that exists is missing from the above.
    pub problems: Vec<Problem>,
    /// The names whose meaning the result depends on, whether or not they were found.
    pub lookups: BTreeSet<Lookup>,
}

/// Returns the name of a service within its stack: `web` for `shop_web`.
pub fn name_in_stack<'a>(name: &'a str, stack: Option<&str>) -> Option<&'a str> {
    name.strip_prefix(stack?)?.strip_prefix('_')
}
