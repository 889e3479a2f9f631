//! Describes the check of a stack without a cluster. The client asks, and a manager's rules answer.
//! Neither imports the other, so the binary passes a [`Check`] to the client.

use weft_proto::object::Data;
use weft_proto::spec::SecretOrConfigKind;
use weft_proto::wire;

/// Returns a verdict for each object, in their order.
pub type Check = fn(&[Object<'_>]) -> Vec<Verdict>;

/// Something that a deployment creates.
#[derive(Clone, Copy, Debug)]
pub enum Object<'a> {
    /// A network.
    Network(&'a wire::NetworkSpec),
    /// A volume with settings for backups or a standby.
    Volume(&'a wire::VolumeSpec),
    /// A secret or config, with its content.
    File(SecretOrConfigKind, &'a wire::MaterialSpec, &'a Data),
    /// A service.
    Service(&'a wire::ServiceSpec),
}

/// What a manager says about an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// It is created, with these warnings.
    Accepted(Vec<String>),
    /// It is refused, for this reason.
    Refused(String),
}
