//! Shared state of all commands: connection options, clock, terminal.

use crate::client::Client;
use crate::command::service::progress_reporter::ProgressScreen;
use crate::config::ConnectionOptions;
use crate::contexts::{Bundle, ContextError, Contexts, LOCAL};
use crate::render::time;
use std::io::IsTerminal;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use weft_proto::Name;
use weft_proto::time::{Clock, SystemClock, Timestamp};

/// Connection options, clock and terminal of one invocation.
#[derive(Clone, Debug)]
pub(super) struct CliContext {
    place: ConnectionOptions,
    clock: Arc<dyn Clock>,
    /// Present if standard error is a terminal, where progress can be redrawn in place.
    pub(super) terminal: Option<ProgressScreen>,
}

impl CliContext {
    pub(super) fn new(place: ConnectionOptions) -> Self {
        CliContext {
            place,
            clock: Arc::new(SystemClock),
            terminal: std::io::stderr().is_terminal().then(ProgressScreen::default),
        }
    }

    pub(super) fn clock(&self) -> Arc<dyn Clock> {
        self.clock.clone()
    }

    pub(super) fn now(&self) -> Timestamp {
        self.clock.timestamp()
    }

    /// Generates a request ID, which makes retries idempotent.
    pub(super) fn request_id(&self) -> String {
        format!("cli-{:032x}", rand::random::<u128>())
    }

    /// Contexts of this user.
    pub(super) fn contexts(&self) -> Result<Contexts, ContextError> {
        let dir = self.place.config_dir.clone();
        dir.map(Contexts::new).ok_or(ContextError::NoDirectory)
    }

    /// Returns the context in use: the named one, or the current one unless a socket was named.
    pub(super) fn context_in_use(&self) -> Result<Option<(Name, Bundle)>, ContextError> {
        let name = match (&self.place.context, &self.place.socket) {
            (Some(name), _) => Some(name.clone()).filter(|name| name.as_str() != LOCAL),
            (None, Some(_)) => None,
            (None, None) if self.place.config_dir.is_none() => None,
            (None, None) => self.contexts()?.current()?,
        };
        let Some(name) = name else {
            return Ok(None);
        };
        let bundle = self.contexts()?.load(&name)?;
        Ok(Some((name, bundle)))
    }

    /// Names of the contexts; none if they cannot be read.
    fn context_names(&self) -> Vec<Name> {
        let contexts = self.contexts().and_then(|contexts| contexts.names());
        contexts.unwrap_or_default()
    }

    /// Socket of this machine's daemon.
    pub(super) fn socket(&self) -> PathBuf {
        let socket = self.place.socket.clone();
        socket.unwrap_or_else(crate::config::default_socket)
    }

    pub(super) async fn connect(&self) -> anyhow::Result<Client> {
        let Some((name, bundle)) = self.context_in_use()? else {
            let connected = Client::connect(&self.socket()).await;
            return Ok(connected.map_err(|error| match self.place.socket {
                Some(_) => error,
                None => error.or_in_contexts(self.context_names()),
            })?);
        };
        if let Some(note) = expiry_warning(&name, &bundle, self.now()) {
            eprintln!("{note}");
        }
        Ok(Client::connect_remote(&name, &bundle).await?)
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
