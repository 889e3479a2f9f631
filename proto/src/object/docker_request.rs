//! Defines what a service remembers of the last request of a Docker client.
//!
//! Terraform and Ansible compare what they read with what they sent, so their spelling is kept. It is
//! only a claim of the client: whoever shows it must check that it means the spec.

use crate::spec::ServiceSpec;

/// The last request of a Docker client to create, update or roll back a service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DockerRequest {
    /// The spec that it asked for, in Docker's format; empty if that is not known.
    pub json: String,
    /// The spec before it, likewise.
    pub previous_json: String,
    /// The spec before it, to which Docker's rollback returns. Unlike the target of Weft's own
    /// rollback, it may be the same spec, or differ only in its replicas. `None` for a new service,
    /// and once anything else has changed the spec.
    pub replaced: Option<ServiceSpec>,
}
