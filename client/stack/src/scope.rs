//! What a service of a stack may refer to.

use crate::files::Files;
use crate::networks::Networks;
use crate::report::Report;
use crate::values::Values;
use crate::volumes::Volumes;
use std::collections::BTreeSet;

/// Everything that the files declare beside services.
#[derive(Debug)]
pub(crate) struct Scope<'a> {
    pub(crate) stack: &'a str,
    pub(crate) values: Values<'a>,
    pub(crate) report: &'a Report,
    /// Profiles that were asked for.
    pub(crate) profiles: &'a [String],
    /// Names of all services, also of those that are not wanted.
    pub(crate) services: BTreeSet<&'a str>,
    pub(crate) networks: Networks,
    pub(crate) volumes: Volumes,
    pub(crate) secrets: Files,
    pub(crate) configs: Files,
}
