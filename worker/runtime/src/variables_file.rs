//! Keeps the values of a task's secret variables in a file of their own, in the node's memory. Health
//! checks need them after a restart of the daemon, when no manager may be there to send them.

use std::path::Path;
use std::{fs, io};
use weft_kernel::durable;
use weft_proto::object::Data;
use weft_proto::spec::secret_variable::SecretVariables;

/// Writes the file, which only its owner can read. A task without variables gets none.
pub(crate) fn write(path: &Path, variables: &SecretVariables) -> io::Result<()> {
    if variables.is_empty() {
        return Ok(());
    }
    durable::replace_volatile(path, variables.to_json()?.bytes())
}

/// Reads the file. Without one, there are no variables.
pub(crate) fn read(path: &Path) -> io::Result<SecretVariables> {
    match fs::read(path) {
        Ok(json) => SecretVariables::from_json(&Data::new(json))
            .ok_or_else(|| io::Error::other("the file of its secret variables is damaged")),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(SecretVariables::default()),
        Err(error) => Err(error),
    }
}

/// Masks a message with the variables that were read. If they could not be, nothing of it is repeated.
pub(crate) fn mask(variables: io::Result<SecretVariables>, message: &str) -> String {
    match variables {
        Ok(variables) => variables.mask(message),
        Err(error) => format!("the reason is withheld, since it may quote a secret: {error}"),
    }
}
