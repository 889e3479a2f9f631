//! The declarations that a service can refer to.

use crate::networks::Networks;
use crate::report::Report;
use crate::secrets_and_configs::Files;
use crate::variable_lookup::Values;
use crate::volumes::Volumes;
use std::collections::BTreeSet;

/// Everything that the files declare other than services.
#[derive(Debug)]
pub(crate) struct Scope<'a> {
    pub(crate) stack: &'a str,
    pub(crate) values: Values<'a>,
    pub(crate) report: &'a Report,
    /// Active profiles.
    pub(crate) profiles: &'a [String],
    /// Names of all services, including those of inactive profiles.
    pub(crate) services: BTreeSet<&'a str>,
    /// Names of the services that others await with `service_completed_successfully`.
    pub(crate) awaited: BTreeSet<&'a str>,
    pub(crate) networks: Networks,
    pub(crate) volumes: Volumes,
    pub(crate) secrets: Files,
    pub(crate) configs: Files,
}
