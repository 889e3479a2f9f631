//! Finds out which restic is installed.

use crate::ResticError;
use std::process::{Command, Stdio};
use std::{fmt, io};

/// Tells users how to get a restic that works.
pub const HOW_TO_INSTALL: &str = "install 0.14 or later, with \"apt-get install restic\" on Debian \
    12, Ubuntu 24.04 or later, and otherwise from https://restic.net into /usr/local/bin";

/// The version of restic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Version(u32, u32, u32);

impl Version {
    /// The first with compressed repositories and `--pack-size`.
    pub const OLDEST: Version = Version(0, 14, 0);

    /// Returns the version of the program in `PATH`.
    ///
    /// # Errors
    /// There is none, or it is too old.
    pub fn installed() -> Result<Self, ResticError> {
        match Command::new("restic").arg("version").stdin(Stdio::null()).output() {
            Ok(output) => Self::read(&String::from_utf8_lossy(&output.stdout)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Err(ResticError::NotInstalled),
            Err(error) => Err(error.into()),
        }
    }

    /// Reads `restic 0.14.0 compiled with …`.
    fn read(output: &str) -> Result<Self, ResticError> {
        let word = output.split_whitespace().nth(1).unwrap_or_default();
        let mut numbers = word.split(['.', '-']).map(str::parse);
        let (Some(Ok(major)), Some(Ok(minor)), Some(Ok(patch))) =
            (numbers.next(), numbers.next(), numbers.next())
        else {
            return Err(ResticError::Failed(format!("cannot read its version in {output:?}")));
        };
        let version = Version(major, minor, patch);
        if version < Self::OLDEST { Err(ResticError::TooOld(version)) } else { Ok(version) }
    }

    /// Checks whether it can restore the holes of sparse files.
    pub fn restores_holes(self) -> bool {
        self >= Version(0, 15, 0)
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.0, self.1, self.2)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_old_restic_is_named_with_the_remedy() {
        let read = |version| Version::read(&format!("restic {version} compiled with go1.19.8"));
        let error = read("0.12.1").unwrap_err().to_string();
        assert!(error.starts_with("restic 0.12.1 is too old: install 0.14 or later"), "{error}");
        assert!(!read("0.14.0").unwrap().restores_holes());
        assert!(read("0.18.1-dev").unwrap().restores_holes() && read("1.0.0").is_ok());
        assert!(Version::read("").is_err());
    }
}
