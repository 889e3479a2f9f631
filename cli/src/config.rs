//! Defines the global options and reads the environment, which no other module does.

use crate::command::Command;
use clap::Parser;
use std::ffi::OsString;
use std::path::PathBuf;
use weft_proto::{Name, defaults};
use weft_runtime::engine::oci::OCI_RUNTIME;
use weft_runtime::shim::SUBCOMMANDS;
use weft_worker::network::encryption::ENCRYPTOR;

/// Command line of `weft`.
#[derive(Debug, Parser)]
#[command(
    name = "weft",
    version,
    about = "Cluster manager for Linux machines",
    propagate_version = false,
    disable_help_subcommand = true,
    max_term_width = 120
)]
pub(crate) struct Cli {
    /// Daemon socket to connect to [default: /run/weft/weft.sock]
    #[arg(
        long,
        global = true,
        help_heading = "Global options",
        value_name = "PATH",
        env = "WEFT_SOCKET",
        hide_env_values = true
    )]
    pub(crate) socket: Option<PathBuf>,
    /// Context to use for a remote cluster; `local` is the socket [default: set with `weft context
    /// use`]
    #[arg(
        long,
        global = true,
        help_heading = "Global options",
        value_name = "CONTEXT",
        env = "WEFT_CONTEXT",
        hide_env_values = true
    )]
    pub(crate) context: Option<Name>,
    /// Log level of a daemon or server: error, warn, info, debug, trace, or a filter like
    /// weft_manager=debug,info
    #[arg(
        long,
        global = true,
        help_heading = "Global options",
        value_name = "FILTER",
        env = "WEFT_LOG",
        default_value = "info",
        hide_env_values = true
    )]
    pub(crate) log: String,
    #[command(subcommand)]
    pub(crate) command: Command,
}

/// Options that select the daemon or remote cluster to connect to.
#[derive(Clone, Debug, Default)]
pub(crate) struct ConnectionOptions {
    pub(crate) socket: Option<PathBuf>,
    pub(crate) context: Option<Name>,
    /// Directory of the user's contexts; `None` if the environment has no home.
    pub(crate) config_dir: Option<PathBuf>,
}

/// Default socket of the daemon.
pub(crate) fn default_socket() -> PathBuf {
    PathBuf::from(defaults::RUN_DIR).join(defaults::SOCKET_NAME)
}

/// Parses the command line. Exits with code 2 if it is invalid, and with code 0 after `--help`.
pub(crate) fn parse() -> Cli {
    Cli::parse()
}

/// Returns the arguments if a daemon started this process as part of a task.
pub(crate) fn task_process() -> Option<impl Iterator<Item = OsString>> {
    let mut args = std::env::args_os().skip(1).peekable();
    let verb = args.peek()?;
    SUBCOMMANDS.iter().any(|known| verb == *known).then_some(args)
}

/// Returns the arguments if a container engine started this process as its runtime.
pub(crate) fn oci_process() -> Option<impl Iterator<Item = OsString>> {
    let mut args = std::env::args_os().skip(1);
    (args.next()? == OCI_RUNTIME).then_some(args)
}

/// Returns the arguments if a daemon started this process for WireGuard.
pub(crate) fn encryptor_process() -> Option<impl Iterator<Item = OsString>> {
    let mut args = std::env::args_os().skip(1).peekable();
    (args.peek()? == ENCRYPTOR).then_some(args)
}

/// Directory of the user's contexts: `$WEFT_CONFIG`, or `weft` in the XDG config directory.
pub(crate) fn config_dir() -> Option<PathBuf> {
    let set = |name| variable(name).filter(|value| !value.is_empty());
    let home = || Some(PathBuf::from(set("HOME")?).join(".config"));
    let conventional = || set("XDG_CONFIG_HOME").map(PathBuf::from).or_else(home);
    set("WEFT_CONFIG").map(PathBuf::from).or_else(|| Some(conventional()?.join("weft")))
}

/// Files in which Docker and Podman keep the user's logins at image registries.
pub(crate) fn login_files() -> Vec<PathBuf> {
    let set = |name| variable(name).filter(|value| !value.is_empty());
    let dir = |name| set(name).map(PathBuf::from);
    let docker = dir("DOCKER_CONFIG").or_else(|| Some(dir("HOME")?.join(".docker")));
    let podman = dir("REGISTRY_AUTH_FILE")
        .or_else(|| Some(dir("XDG_RUNTIME_DIR")?.join("containers/auth.json")));
    let docker = docker.map(|dir| dir.join("config.json"));
    docker.into_iter().chain(podman).collect()
}

/// Socket of the service manager that started this process, if one did; see sd_notify(3).
pub(crate) fn notify_socket() -> Option<OsString> {
    std::env::var_os("NOTIFY_SOCKET")
}

/// Reads an environment variable, for `--env NAME`; `None` if it is not UTF-8.
#[expect(clippy::disallowed_methods, reason = "the one place where the environment is read")]
pub(crate) fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
    }

    /// Collects all help texts of a command and its subcommands.
    fn texts(command: &clap::Command) -> Vec<String> {
        let own = [command.get_about(), command.get_after_help()];
        let flags = command.get_arguments().map(clap::Arg::get_help);
        let own = own.into_iter().chain(flags).flatten();
        let own = own.map(ToString::to_string);
        own.chain(command.get_subcommands().flat_map(texts)).collect()
    }

    #[test]
    fn no_help_has_a_parenthesis_that_is_open_or_a_quote_as_sources_write_it() {
        let texts = texts(&Cli::command());
        assert!(texts.len() > 100, "{}", texts.len());
        for text in texts {
            let count = |c: char| text.matches(c).count();
            assert_eq!(count('('), count(')'), "{text}");
            assert!(!text.contains("\\\""), "{text}");
        }
    }

    #[test]
    fn the_socket_may_be_given_before_and_after_the_command() {
        for line in
            [["weft", "--socket", "/x", "node", "ls"], ["weft", "node", "ls", "--socket", "/x"]]
        {
            assert_eq!(Cli::try_parse_from(line).unwrap().socket, Some(PathBuf::from("/x")));
        }
    }
}
