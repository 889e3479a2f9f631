//! Sends the user's registry credentials with the services of a stack (`--with-registry-auth`).

use crate::command::registry;
use weft_stack::Stack;

/// Adds the user's credentials to the services of a stack. Many images are public, so missing ones
/// are only a warning.
pub(super) fn attach(stack: &mut Stack) -> anyhow::Result<()> {
    let specs = stack.services.iter_mut().map(|service| &mut service.spec).collect();
    for registry in registry::attach_logins(specs)? {
        eprintln!(
            "weft: you are not logged in to {registry}: its images are pulled with the cluster's \
             credentials, if any"
        );
    }
    Ok(())
}
