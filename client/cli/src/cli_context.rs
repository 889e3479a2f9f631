//! Shared state of all commands: connection options, clock, terminal.

use crate::convergence::progress_reporter::ProgressScreen;
use crate::environment;
use crate::render::time;
use anyhow::bail;
use clap::Args;
use std::io::IsTerminal;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use weft_client::Client;
use weft_client::contexts::{Bundle, ContextError, Contexts, LOCAL, Remote};
use weft_proto::Name;
use weft_proto::time::{Clock, SystemClock, Timestamp};

/// Global options that select the daemon or remote cluster to connect to.
#[derive(Clone, Debug, Default, Args)]
pub struct ConnectionArgs {
    /// Daemon socket to connect to [default: /run/weft/weft.sock]
    #[arg(
        long,
        global = true,
        help_heading = "Global options",
        value_name = "PATH",
        env = "WEFT_SOCKET",
        hide_env_values = true
    )]
    socket: Option<PathBuf>,
    /// Name of the context to use; `local` selects the daemon socket [default: set with `weft
    /// context use`]
    #[arg(
        long,
        global = true,
        help_heading = "Global options",
        value_name = "CONTEXT",
        env = "WEFT_CONTEXT",
        hide_env_values = true
    )]
    context: Option<Name>,
}

/// Connection options, clock and terminal of one invocation.
#[derive(Clone, Debug)]
pub struct CliContext {
    connection: ConnectionArgs,
    /// Directory of the user's contexts; `None` if the environment has no home.
    config_dir: Option<PathBuf>,
    clock: Arc<dyn Clock>,
    /// Present if standard error is a terminal, where progress can be redrawn in place.
    pub(crate) terminal: Option<ProgressScreen>,
}

impl CliContext {
    /// Creates the context of this process.
    pub fn new(connection: ConnectionArgs) -> Self {
        CliContext {
            connection,
            config_dir: environment::config_dir(),
            clock: Arc::new(SystemClock),
            terminal: std::io::stderr().is_terminal().then(ProgressScreen::default),
        }
    }

    pub(crate) fn clock(&self) -> Arc<dyn Clock> {
        self.clock.clone()
    }

    /// The current time.
    pub fn now(&self) -> Timestamp {
        self.clock.timestamp()
    }

    /// Generates a request ID, which makes retries idempotent.
    pub(crate) fn request_id(&self) -> String {
        format!("cli-{:032x}", rand::random::<u128>())
    }

    /// Opens the current user's context store.
    pub(crate) fn contexts(&self) -> Result<Contexts, ContextError> {
        self.config_dir.clone().map(Contexts::new).ok_or(ContextError::NoDirectory)
    }

    /// Returns the name of the active context: the one given with `--context`, or else the current
    /// one unless `--socket` was given.
    pub(crate) fn context_name(&self) -> Result<Option<Name>, ContextError> {
        Ok(match (&self.connection.context, &self.connection.socket) {
            (Some(name), _) => Some(name.clone()).filter(|name| name.as_str() != LOCAL),
            (None, Some(_)) => None,
            (None, None) if self.config_dir.is_none() => None,
            (None, None) => self.contexts()?.current()?,
        })
    }

    /// Reports whether an option chose the context or the socket.
    pub(crate) fn is_chosen(&self) -> bool {
        self.connection.context.is_some() || self.connection.socket.is_some()
    }

    /// Loads the active context.
    pub(crate) fn context_in_use(&self) -> Result<Option<(Name, Remote)>, ContextError> {
        let Some(name) = self.context_name()? else {
            return Ok(None);
        };
        let remote = self.contexts()?.load(&name)?;
        Ok(Some((name, remote)))
    }

    /// Returns the names of all contexts, or an empty list if they cannot be read.
    fn context_names(&self) -> Vec<Name> {
        self.contexts().and_then(|contexts| contexts.names()).unwrap_or_default()
    }

    /// Returns the path of the local daemon's socket.
    pub fn socket(&self) -> PathBuf {
        self.connection.socket.clone().unwrap_or_else(weft_client::default_socket)
    }

    pub(crate) async fn connect(&self) -> anyhow::Result<Client> {
        let Some((name, remote)) = self.context_in_use()? else {
            let connected = Client::connect(&self.socket()).await;
            return Ok(connected.map_err(|error| match self.connection.socket {
                Some(_) => error,
                None => error.or_in_contexts(self.context_names()),
            })?);
        };
        match remote {
            Remote::Bundle(bundle) => {
                if let Some(note) = expiry_warning(&name, &bundle, self.now()) {
                    eprintln!("{note}");
                }
                Ok(Client::connect_remote(&name, &bundle).await?)
            }
            Remote::Ssh(ssh) => Ok(Client::connect_ssh(&name, ssh.logins(), ssh.cluster).await?),
        }
    }

    /// Connects for a command that changes the node itself. Over SSH, that would be whichever
    /// manager answers first.
    pub(crate) async fn connect_to_node(&self) -> anyhow::Result<Client> {
        if let Some((name, Remote::Ssh(_))) = self.context_in_use()? {
            bail!(
                "this command changes a single node, and context {name} is a whole cluster: run \
                 it on that node, or with --context {LOCAL} for this machine"
            );
        }
        self.connect().await
    }
}

/// Returns a warning if the certificate is in the last quarter of its lifetime.
fn expiry_warning(name: &Name, bundle: &Bundle, now: Timestamp) -> Option<String> {
    let from = Timestamp::from(bundle.credentials.not_before());
    let until = Timestamp::from(bundle.credentials.not_after());
    let left = until.since(now);
    if left == Duration::ZERO || left > until.since(from) / 4 {
        return None;
    }
    Some(format!(
        "weft: the certificate of context {name} expires at {}: renew it with \"weft --context \
         {name} user renew\"",
        time::rfc3339(until)
    ))
}
