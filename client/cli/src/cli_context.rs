//! Shared state of all commands: connection options, clock, terminal.

use crate::convergence::progress_reporter::ProgressScreen;
use crate::render::time;
use crate::{environment, session};
use anyhow::{Context as _, bail};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use clap::Args;
use std::io::IsTerminal;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::OnceCell;
use weft_client::Client;
use weft_client::contexts::{
    BUNDLE_VARIABLE, Bundle, BundleError, ContextError, Contexts, LOCAL, Remote,
};
use weft_deploy::offline;
use weft_proto::Name;
use weft_proto::object::Issuer;
use weft_proto::time::{Clock, SystemClock, Timestamp};
use zeroize::Zeroizing;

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
    /// Name of the context to use; `local` selects the daemon socket [default: the bundle in
    /// WEFT_BUNDLE, or the one set with `weft context use`]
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
    /// The session for which this command has exchanged a CI job's token.
    job_session: Arc<OnceCell<Bundle>>,
    /// Present if standard error is a terminal, where progress can be redrawn in place.
    pub(crate) terminal: Option<ProgressScreen>,
    /// The rules of managers, for checking a stack without a cluster.
    pub(crate) offline_check: offline::Check,
}

impl CliContext {
    /// Creates the context of this process.
    pub fn new(connection: ConnectionArgs, offline_check: offline::Check) -> Self {
        CliContext {
            connection,
            offline_check,
            config_dir: environment::config_dir(),
            clock: Arc::new(SystemClock),
            job_session: Arc::default(),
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

    /// Returns the bundle in the environment, unless an option overrides it. An empty variable is an
    /// error: a pipeline whose secret is missing must not reach another cluster.
    pub(crate) fn bundle_from_variable(&self) -> Result<Option<Bundle>, ContextError> {
        let text = environment::variable(BUNDLE_VARIABLE).filter(|_| !self.is_chosen());
        text.map(|text| parse_bundle(&Zeroizing::new(text))).transpose()
    }

    /// Loads the active context. A bundle from the environment is named after its user.
    pub(crate) fn context_in_use(&self) -> Result<Option<(Name, Remote)>, ContextError> {
        if let Some(bundle) = self.bundle_from_variable()? {
            return Ok(Some((bundle.identity.name.clone(), Remote::Bundle(bundle))));
        }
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
                let bundle = self.signed_in(&name, bundle).await?;
                let credentials =
                    bundle.credentials.as_ref().context("the manager sent no certificate")?;
                let valid = credentials.not_before().into()..credentials.not_after().into();
                let is_variable = self.bundle_from_variable()?.is_some();
                if let Some(note) = expiry_warning(&name, valid, is_variable, self.now())
                    && !bundle.signs_in
                {
                    eprintln!("{note}");
                }
                let client = Client::connect_remote(&name, &bundle.managers, credentials).await?;
                if let Some(managers) = client.managers().filter(|_| !is_variable)
                    && *managers != bundle.managers
                {
                    // The command works also if the contexts cannot be written.
                    drop(self.contexts().and_then(|all| all.set_managers(&name, managers)));
                }
                Ok(client)
            }
            Remote::Ssh(ssh) => Ok(Client::connect_ssh(&name, ssh.logins(), ssh.cluster).await?),
        }
    }

    /// Checks whether a bundle has a certificate that has not expired.
    pub(crate) fn has_session(&self, bundle: &Bundle) -> bool {
        bundle.credentials.as_ref().is_some_and(|it| Timestamp::from(it.not_after()) > self.now())
    }

    /// Returns the bundle with credentials. A CI job signs in for them, once for each command.
    pub(crate) async fn signed_in(&self, name: &Name, bundle: Bundle) -> anyhow::Result<Bundle> {
        if !bundle.signs_in || self.has_session(&bundle) {
            return Ok(bundle);
        }
        let start = || async {
            match session::job_request(&bundle).await? {
                Some(request) => Ok(session::start(&bundle, request).await?.0),
                None if self.bundle_from_variable()?.is_some() => bail!(
                    "the bundle in {BUNDLE_VARIABLE} has no key, and this job has no token: in GitHub \
                     Actions give it the permission \"id-token: write\", elsewhere set WEFT_ID_TOKEN \
                     to a token for the audience {}",
                    Issuer::audience(bundle.identity.cluster)
                ),
                None if bundle.credentials.is_some() => {
                    bail!("your session has expired: run \"weft --context {name} login\"")
                }
                None => bail!("you are not signed in: run \"weft --context {name} login\""),
            }
        };
        self.job_session.get_or_try_init(start).await.cloned()
    }

    /// Ends the session of a CI job's command, whose key is lost now. Otherwise it expires.
    pub(crate) async fn end_job_session(&self) {
        if let Some(bundle) = self.job_session.get() {
            drop(session::end(bundle).await);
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

/// GitLab masks only values without spaces and line breaks, hence base64.
fn parse_bundle(text: &str) -> Result<Bundle, ContextError> {
    let compact = Zeroizing::new(text.split_whitespace().collect::<String>());
    let bytes = Zeroizing::new(BASE64_STANDARD.decode(&*compact).unwrap_or_else(|_| text.into()));
    Bundle::from_text(&String::from_utf8_lossy(&bytes)).map_err(|error| {
        // That error would only repeat the advice.
        ContextError::Variable(Some(error).filter(|it| !matches!(it, BundleError::Json(_))))
    })
}

/// Returns a warning if the certificate is in the last quarter of its lifetime. One in a variable
/// gets it for a third, since it takes an admin to replace it.
fn expiry_warning(
    name: &Name,
    valid: Range<Timestamp>,
    is_variable: bool,
    now: Timestamp,
) -> Option<String> {
    let (left, lifetime) = (valid.end.since(now), valid.end.since(valid.start));
    let until = time::rfc3339(valid.end);
    if is_variable {
        let verb = if left == Duration::ZERO { "expired" } else { "expires" };
        return (left <= lifetime / 3).then(|| format!(
            "weft: the certificate in {BUNDLE_VARIABLE} {verb} at {until}: have an admin run \"weft \
             user renew {name} --out FILE\", and put that file into the variable"
        ));
    }
    (left > Duration::ZERO && left <= lifetime / 4).then(|| format!(
        "weft: the certificate of context {name} expires at {until}: renew it with \"weft --context \
         {name} user renew\""
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pipeline_is_warned_for_the_last_third_of_its_certificate() {
        let day = |day: i64| Timestamp::from_millis(day * 86_400_000);
        let on = |now| expiry_warning(&"ci".parse().unwrap(), day(0)..day(90), true, day(now));
        assert_eq!(on(59), None);
        assert!(on(60).unwrap().contains("weft user renew ci --out"));
        assert!(on(91).unwrap().contains("expired"));
    }
}
