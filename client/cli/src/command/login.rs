//! `weft login` and `weft logout`.

use crate::cli_context::CliContext;
use crate::render::time;
use crate::{environment, output, session};
use anyhow::{Context as _, bail, ensure};
use axum::Router;
use clap::Args;
use http::{StatusCode, Uri};
use std::net::Ipv4Addr;
use std::process::Stdio;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader};
use tokio::net::TcpListener;
use tokio::process::Command;
use tokio::sync::mpsc::{self, Sender};
use tokio::time::timeout;
use weft_client::Control;
use weft_client::contexts::{BUNDLE_VARIABLE, Bundle, Remote};
use weft_client::terminal_text::one_line;
use weft_proto::object::Issuer;
use weft_proto::{Hex, Name, wire};

/// Maximum size of all that is pasted. An address has a few KiB, and standard input may have no end.
const MAX_PASTED_BYTES: u64 = 1 << 20;

const PORT: u16 = Issuer::LOGIN_PORT;

/// How long a person may take at the provider.
const TIMEOUT: Duration = Duration::from_secs(15 * 60);

/// Options of `weft login`.
#[derive(Debug, Args)]
#[command(after_help = "For image registries, see \"weft registry login\".\n\n\
                        Example:\n  weft context import alice.weft && weft login")]
pub(crate) struct LoginArgs {
    /// Only print the address to open, and start no browser
    #[arg(long)]
    no_browser: bool,
    /// Have the provider ask which account to use; if it offers no choice, sign out there first
    #[arg(long)]
    switch_account: bool,
}

/// Returns the context in use, or else the only one that signs in.
fn choose(context: &CliContext) -> anyhow::Result<(Name, Bundle)> {
    ensure!(
        context.bundle_from_variable()?.is_none(),
        "with {BUNDLE_VARIABLE}, each command signs in by itself: to keep a session, unset it and \
         run \"weft context import FILE\""
    );
    let contexts = context.contexts()?;
    let signs_in = |name, remote| match remote {
        Remote::Bundle(bundle) if bundle.signs_in => Some((name, bundle)),
        Remote::Bundle(_) | Remote::Ssh(_) => None,
    };
    if let Some((name, remote)) = context.context_in_use()? {
        return signs_in(name.clone(), remote).with_context(|| format!(
                "context {name} has no single sign-on: choose another with --context, or import the \
                 bundle of a user with an issuer"));
    }
    let mut all = contexts
        .names()?
        .into_iter()
        .filter_map(|name| signs_in(name.clone(), contexts.load(&name).ok()?));
    match (all.next(), all.next()) {
        (Some(only), None) if !context.is_chosen() => Ok(only),
        (Some(_), _) => bail!("choose a context with --context: \"weft context ls\" shows all"),
        (None, _) => bail!(
            "no context has single sign-on: ask an admin for a bundle, and run \"weft context import FILE\""
        ),
    }
}

pub(super) async fn run(context: &CliContext, args: &LoginArgs) -> anyhow::Result<()> {
    let (name, old) = choose(context)?;
    let request = match session::job_request(&old).await? {
        Some(request) => request,
        None => ask_person(&old, args).await?,
    };
    let (bundle, holder) = session::start(&old, request).await?;
    let until = bundle.credentials.as_ref().context("the manager sent no certificate")?.not_after();
    context.contexts()?.store(&name, &bundle)?;
    if context.context_name()?.is_none() {
        context.contexts()?.choose(Some(&name))?;
        eprintln!("weft: the current context is now {name}");
    }
    let (user, until) = (&bundle.identity.name, time::rfc3339(until.into()));
    output::text(&format!("Signed in as {user} ({}) until {until}", one_line(&holder)))
}

pub(super) async fn logout(context: &CliContext) -> anyhow::Result<()> {
    let (name, bundle) = choose(context)?;
    context.contexts()?.store(&name, &bundle.signed_out())?;
    if context.has_session(&bundle) {
        session::end(&bundle).await.context(
            "the session's key was deleted here, but copies of it work until it expires",
        )?;
    }
    output::text(&format!("Signed out of context {name}"))
}

async fn ask_person(bundle: &Bundle, args: &LoginArgs) -> anyhow::Result<wire::FinishLoginRequest> {
    let login = Some(wire::Login {
        user: bundle.identity.name.to_string(),
        issuer: String::new(),
        origin: format!("http://localhost:{PORT}"),
        verifier: Hex(&rand::random::<[u8; 32]>()).to_string(),
    });
    let request =
        wire::BeginLoginRequest { login: login.clone(), switch_account: Some(args.switch_account) };
    let begun = session::client(&bundle.signed_out())?.send(&request, Control::begin_login).await?;
    ensure!(begun.url.starts_with("https://"), "the manager sent no HTTPS address");
    let (sender, mut returned) = mpsc::channel(1);
    let callback = Callback { state: format!("state={}", begun.state), sender };
    match TcpListener::bind((Ipv4Addr::LOCALHOST, PORT)).await {
        Ok(listener) => drop(tokio::spawn(callback.clone().listen(listener))),
        Err(error) => eprintln!(
            "weft: cannot listen on port {PORT} ({error}), so you have to paste the address"
        ),
    }
    eprintln!(
        "Sign in at this address:\n\n{}\n\nIf the browser is on another machine, it ends on a page \
         that does not load.\nPaste the address of that page here:",
        one_line(&begun.url)
    );
    if !args.no_browser {
        open_browser(&begun.url);
    }
    tokio::spawn(callback.read_pasted());
    let callback = timeout(TIMEOUT, returned.recv())
        .await
        .ok()
        .flatten()
        .context("the browser has not returned: start again")?;
    Ok(wire::FinishLoginRequest { login, callback, ..Default::default() })
}

/// Without a display, `xdg-open` would start a browser in this terminal.
fn open_browser(url: &str) {
    let has_display = ["DISPLAY", "WAYLAND_DISPLAY"]
        .into_iter()
        .any(|name| environment::variable(name).is_some());
    let usual =
        if cfg!(target_os = "macos") { Some("open") } else { has_display.then_some("xdg-open") };
    if let Some(program) = environment::variable("BROWSER").as_deref().or(usual) {
        // If this fails, the address is on the screen.
        drop(
            Command::new(program)
                .arg(url)
                .stdin(Stdio::null())
                .stdout(Stdio::null())
                .stderr(Stdio::null())
                .spawn(),
        );
    }
}

/// Waits for the address to which the provider sends the browser.
#[derive(Clone)]
struct Callback {
    state: String,
    sender: Sender<String>,
}

impl Callback {
    /// Ignores other addresses, so that neither an old tab nor a web page can end the wait.
    fn accept(&self, address: &Uri) -> bool {
        let is_ours =
            address.query().is_some_and(|query| query.split('&').any(|pair| pair == self.state));
        address
            .path_and_query()
            .filter(|_| is_ours)
            .is_some_and(|path| self.sender.try_send(path.to_string()).is_ok())
    }

    async fn listen(self, listener: TcpListener) -> std::io::Result<()> {
        let answer = move |address: Uri| {
            std::future::ready(match self.accept(&address) {
                true => {
                    (StatusCode::OK, "You can close this page. Your terminal shows the result.")
                }
                false => (
                    StatusCode::BAD_REQUEST,
                    "This is not the sign-in that \"weft login\" waits for.",
                ),
            })
        };
        axum::serve(listener, Router::new().fallback(answer)).await
    }

    async fn read_pasted(self) {
        let mut lines = BufReader::new(tokio::io::stdin().take(MAX_PASTED_BYTES)).lines();
        while let Ok(Some(line)) = lines.next_line().await {
            // Some browsers hide the scheme.
            let address = line
                .trim()
                .split_once(&format!("localhost:{PORT}"))
                .and_then(|(_, path)| path.parse().ok());
            if address.is_some_and(|address| self.accept(&address)) {
                return;
            }
            eprintln!(
                "That is not the address of this sign-in. Paste all of it, from http://localhost:{PORT}:"
            );
        }
    }
}
