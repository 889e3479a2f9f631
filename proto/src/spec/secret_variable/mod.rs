//! Defines secret variables: references to secrets within the texts of a task, which its node replaces
//! by their values.

mod mask;
mod shell;
mod unexpanded;
mod values;

pub use unexpanded::{UNEXPANDED_LABEL, Unexpanded};
pub use values::{ExpandError, SecretVariables};

use crate::spec::FileRef;
use serde::{Deserialize, Serialize};

/// How a reference begins.
const PREFIX: &str = "${secret:";

/// The longest argument or `NAME=value` that Linux passes to a program, in bytes: `MAX_ARG_STRLEN`,
/// without the closing NUL.
pub const MAX_TEXT_BYTES: usize = 128 * 1024 - 1;

/// The largest value, in bytes. It leaves 1 KiB of [`MAX_TEXT_BYTES`] for the variable's name.
pub const MAX_VALUE_BYTES: usize = 127 * 1024;

/// How a task gets the data of a secret or config.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Delivery {
    /// As a file, or a tree of files.
    #[default]
    File,
    /// As a file, in which the node replaces the references to the task's secret variables.
    FileWithVariables,
    /// In place of each [`reference()`] to it. There is no file: the target is empty, and the owner and
    /// the mode are 0.
    Variable,
}

impl Delivery {
    pub(super) fn is_default(&self) -> bool {
        *self == Delivery::default()
    }
}

impl FileRef {
    /// Checks whether it is a secret variable, which has no file.
    pub fn is_variable(&self) -> bool {
        self.delivery == Delivery::Variable
    }

    /// Checks whether its file has references to secret variables.
    pub fn has_variables(&self) -> bool {
        self.delivery == Delivery::FileWithVariables
    }
}

/// Returns the text that stands for the value of a secret: `${secret:NAME}`.
pub fn reference(secret_name: &str) -> String {
    format!("{PREFIX}{secret_name}}}")
}

/// Why data cannot be the value of a variable. It quotes nothing of the data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ValueError {
    /// The kernel would end the value there.
    #[error("its value has a NUL byte, which no variable can hold: mount it as a file instead")]
    Nul,
    /// Engines take JSON, which would change it.
    #[error("its value is not UTF-8 text: encode it, as with base64, or mount it as a file")]
    NotText,
    /// It exceeds [`MAX_VALUE_BYTES`].
    #[error(
        "its value is too large for a variable, which holds {} KiB: mount it as a file instead",
        MAX_VALUE_BYTES / 1024
    )]
    TooLarge,
}

/// Checks that data can reach a program exactly as the value of a variable.
///
/// # Errors
/// It has a NUL byte, is not UTF-8, or is too large.
pub fn check_value(data: &[u8]) -> Result<(), ValueError> {
    read_value(data).map(|_| ())
}

fn read_value(data: &[u8]) -> Result<&str, ValueError> {
    if data.len() > MAX_VALUE_BYTES {
        return Err(ValueError::TooLarge);
    }
    if data.contains(&0) {
        return Err(ValueError::Nul);
    }
    std::str::from_utf8(data).map_err(|_| ValueError::NotText)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::ServiceSpec;
    use crate::{fixture, wire};

    #[test]
    fn a_value_is_refused_if_it_cannot_reach_a_program_exactly() {
        assert_eq!(check_value("a $b \"c\"\n{{\u{e4}".as_bytes()), Ok(()));
        assert_eq!(check_value(&vec![b'a'; MAX_VALUE_BYTES]), Ok(()));
        assert_eq!(check_value(&vec![b'a'; MAX_VALUE_BYTES + 1]), Err(ValueError::TooLarge));
        assert_eq!(check_value(b"a\0b"), Err(ValueError::Nul));
        assert_eq!(check_value(b"a\xffb"), Err(ValueError::NotText));
    }

    #[test]
    fn a_variable_has_no_file_and_only_a_secret_can_be_one() {
        let secret = fixture::secret(1, 1);
        let mut spec = fixture::service(1, 1).spec;
        spec.task.files = vec![
            fixture::variable(&secret, 1),
            fixture::variable(&fixture::secret(2, 1), 1),
            FileRef { delivery: Delivery::FileWithVariables, ..fixture::file(&secret, 1) },
        ];
        let read = |change: fn(&mut [wire::FileReference])| {
            let mut sent = wire::ServiceSpec::from(&spec);
            change(&mut sent.task.as_mut().unwrap().files);
            ServiceSpec::try_from(sent).ok()
        };
        assert_eq!(read(|_| ()), Some(spec.clone()));
        assert_eq!(read(|files| files[0].target = "/pw".to_owned()), None);
        assert_eq!(read(|files| files[0].tree = true), None);
        assert_eq!(read(|files| files[0].kind = wire::MaterialKind::Config.into()), None);
        assert_eq!(read(|files| files[2].kind = wire::MaterialKind::Config.into()), None);
        assert_eq!(read(|files| files[1] = files[0].clone()), None);
    }

    #[test]
    fn the_json_of_a_mounted_secret_has_no_new_field() {
        let json = serde_json::json!(fixture::file(&fixture::secret(1, 1), 1));
        assert_eq!(json.get("delivery"), None);
    }
}
