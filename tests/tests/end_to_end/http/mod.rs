//! HTTP routes and their certificates.

pub(crate) mod http_certificates;
pub(crate) mod http_clients;
pub(crate) mod http_load;
pub(crate) mod http_routing;
pub(crate) mod http_shared;
pub(crate) mod http_updates;
pub(crate) mod public_dns;
pub(crate) mod route_labels;
mod traefik_applications;
