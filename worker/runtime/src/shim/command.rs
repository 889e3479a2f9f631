//! Looks up a task's program in its `PATH`, and explains precisely why it cannot be executed.

use super::setup_error::{SetupError, step};
use rustix::fs::Access;
use std::ffi::OsStr;
use std::io;
use std::path::{Path, PathBuf};

/// Looks up a command like a shell: a name with a slash is a path, any other is searched in `path`.
pub(super) fn find(command: &str, path: &str) -> Result<PathBuf, SetupError> {
    if command.contains('/') {
        return match check(Path::new(command)) {
            Found::Yes => Ok(PathBuf::from(command)),
            Found::NotExecutable => Err(SetupError::NotExecutable(command.to_owned())),
            Found::No => Err(SetupError::NoSuchFile(command.to_owned())),
        };
    }
    let mut unusable = false;
    for dir in path.split(':') {
        // An empty entry means the current directory.
        let candidate = Path::new(if dir.is_empty() { "." } else { dir }).join(command);
        match check(&candidate) {
            Found::Yes => return Ok(candidate),
            Found::NotExecutable => unusable = true,
            Found::No => {}
        }
    }
    if unusable {
        return Err(SetupError::NotExecutable(command.to_owned()));
    }
    Err(SetupError::NotInPath { command: command.to_owned(), path: path.to_owned() })
}

/// Explains why a program that was found cannot be executed.
pub(super) fn cannot_execute(
    name: &OsStr,
    program: &OsStr,
) -> impl FnOnce(io::Error) -> SetupError {
    let name = name.to_string_lossy().into_owned();
    let what = format!("cannot execute {}", Path::new(program).display());
    move |error| {
        if error.kind() == io::ErrorKind::NotFound {
            // The program exists, or the lookup would have failed.
            return SetupError::NoInterpreter(name);
        }
        step(what)(error)
    }
}

enum Found {
    Yes,
    NotExecutable,
    No,
}

fn check(file: &Path) -> Found {
    match file.metadata() {
        Err(_) => Found::No,
        Ok(meta) if meta.is_file() && rustix::fs::access(file, Access::EXEC_OK).is_ok() => {
            Found::Yes
        }
        Ok(_) => Found::NotExecutable,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_directory_with_the_command_wins() {
        assert_eq!(find("sh", "/nowhere:/bin:/usr/bin").unwrap(), PathBuf::from("/bin/sh"));
    }

    #[test]
    fn a_missing_command_is_reported_with_the_search_path() {
        let error = find("ngnix", "/usr/sbin:/usr/bin").unwrap_err();
        assert_eq!(error.to_string(), "command \"ngnix\" not found in PATH (/usr/sbin:/usr/bin)");
    }

    #[test]
    fn a_non_executable_file_is_distinguished_from_a_missing_one() {
        assert!(matches!(find("/etc/passwd", ""), Err(SetupError::NotExecutable(_))));
        assert!(matches!(find("/etc/nothing", ""), Err(SetupError::NoSuchFile(_))));
        assert!(matches!(find("passwd", "/etc"), Err(SetupError::NotExecutable(_))));
    }
}
