//! The console that a team shares: an ordinary service with an HTTPS route, and a task on each manager.

use crate::cli_context::CliContext;
use crate::convergence::wait::{self, WaitArgs};
use crate::output;
use anyhow::{Context as _, bail, ensure};
use clap::Args;
use futures::FutureExt;
use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;
use tonic::Code;
use weft_client::convergence::Intent;
use weft_client::{Client, Control, RequestError};
use weft_console::Console;
use weft_proto::defaults::{CONSOLE_DIR, CONSOLE_SOCKET_NAME, CONSOLE_VERSION_NAME, RUN_DIR};
use weft_proto::object::Service;
use weft_proto::wire;

const SERVICE: &str = weft_proto::defaults::CONSOLE_SERVICE;
const COMMAND: [&str; 3] = ["weft", "console", "serve"];
/// Port in the task's own network namespace, which only routers reach.
const PORT: u16 = 8080;
/// Where the task mounts the daemon's directory.
const MOUNT: &str = "/run/console";
/// The user and group `nobody`.
const USER: &str = "65534:65534";
/// A page with 10,000 tasks takes a few megabytes.
const MEMORY_LIMIT: u64 = 512 << 20;
const UPGRADE_CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// Options of `weft console enable`.
#[derive(Debug, Args)]
pub(super) struct EnableArgs {
    /// Host name, which must resolve to nodes of the cluster
    #[arg(value_name = "HOST")]
    host: String,
    /// Certificate: auto for one from Let's Encrypt, or the name of a secret with the chain and key
    #[arg(long, value_name = "CERTIFICATE", default_value = "auto")]
    tls: String,
    #[command(flatten)]
    wait: WaitArgs,
}

fn spec() -> wire::ServiceSpec {
    let mount = wire::Mount {
        kind: wire::mount::Kind::Bind.into(),
        source: format!("{RUN_DIR}/{CONSOLE_DIR}"),
        target: MOUNT.to_owned(),
        read_only: true,
        ..wire::Mount::default()
    };
    let task = wire::TaskSpec {
        runtime: wire::Runtime::Process.into(),
        command: COMMAND.map(str::to_owned).into(),
        user: USER.to_owned(),
        mounts: vec![mount],
        constraints: vec!["node.role==manager".to_owned()],
        limits: Some(wire::Resources { nano_cpus: 0, memory_bytes: MEMORY_LIMIT }),
        ..wire::TaskSpec::default()
    };
    wire::ServiceSpec {
        name: SERVICE.to_owned(),
        global: Some(wire::GlobalMode {}),
        task: Some(task),
        endpoint_mode: wire::EndpointMode::Vip.into(),
        ..wire::ServiceSpec::default()
    }
}

/// Sets the route, and keeps the other labels that an admin has added.
fn set_route(spec: &mut wire::ServiceSpec, args: &EnableArgs) {
    let port = PORT.to_string();
    let route = [
        ("host", args.host.as_str()),
        ("port", &port),
        ("tls", &args.tls),
        ("https-only", "true"),
        // So that a browser reads its changes from the manager that has made them.
        ("balance", "client-address"),
    ];
    for (key, value) in route {
        let key = format!("weft.http.{key}");
        spec.labels.retain(|label| label.key != key);
        spec.labels.push(wire::Label { key, value: value.to_owned() });
    }
}

/// Returns the console's service, if it is enabled.
async fn find(client: &Client) -> anyhow::Result<Option<wire::Service>> {
    let request = wire::ListServicesRequest { target: SERVICE.to_owned(), read: None };
    let listed = match client.control().list_services(request).await {
        Ok(response) => response.into_inner().services,
        Err(status) if status.code() == Code::NotFound => Vec::new(),
        Err(status) => return Err(RequestError::from(status).into()),
    };
    let found = listed.into_iter().find_map(|listing| listing.service);
    let task = found.as_ref().and_then(|service| service.spec.as_ref()?.task.as_ref());
    ensure!(
        task.is_none_or(|task| task.command == COMMAND && task.image.is_none()),
        "the service {SERVICE} is not Weft's console, which needs this name"
    );
    Ok(found)
}

pub(super) async fn enable(context: &CliContext, args: &EnableArgs) -> anyhow::Result<()> {
    ensure!(args.tls != "off", "the console needs HTTPS: use --tls auto, or the name of a secret");
    ensure!(
        !args.host.contains(['/', ':']),
        "invalid host name {:?}: expected only the name, such as ops.example.com",
        args.host
    );
    let client = context.connect().await?;
    let request_id = context.request_id();
    let existing = find(&client).await?;
    let mut spec = existing.as_ref().and_then(|service| service.spec.clone()).unwrap_or_else(spec);
    set_route(&mut spec, args);
    let spec = Some(spec);
    let intent = existing.clone().map_or(Intent::Run, Intent::update_of_listed);
    let (service, warnings) = if let Some(service) = existing {
        let request = wire::UpdateServiceRequest {
            target: service.id,
            spec,
            request_id,
            ..Default::default()
        };
        let sent = client.send(&request, Control::update_service);
        let response = sent.await?;
        (response.service, response.warnings)
    } else {
        let request = wire::CreateServiceRequest { spec, request_id, force: false };
        let sent = client.send(&request, Control::create_service);
        let response = sent.await?;
        (response.service, response.warnings)
    };
    output::warnings(&warnings);
    let service = Service::try_from(service.unwrap_or_default())?;
    wait::converge(context, &client, &args.wait, &service, &intent).await?;
    eprintln!(
        "The console is enabled. \"weft route certificates\" shows its certificate, and \"weft user \
         password NAME\" lets a user sign in."
    );
    output::text(&format!("https://{}", args.host))
}

pub(super) async fn disable(context: &CliContext) -> anyhow::Result<()> {
    let client = context.connect().await?;
    let Some(service) = find(&client).await? else {
        // The users of a stack cannot see its service.
        let listed = client.control().list_services(wire::ListServicesRequest::default()).await;
        let stack = listed.map_err(RequestError::from)?.into_inner().stack;
        ensure!(
            stack.is_empty(),
            "\"weft console disable\" is not permitted for users limited to stack {stack}: ask an admin"
        );
        bail!("the console is not enabled");
    };
    let request =
        wire::RemoveServiceRequest { target: service.id, request_id: context.request_id() };
    let sent = client.send(&request, Control::remove_service);
    output::warnings(&sent.await?.warnings);
    output::text("The console is disabled. Users keep their passwords.")
}

/// Serves the console in a task, until the task is stopped or its node is upgraded.
pub(super) async fn serve(context: &CliContext) -> anyhow::Result<()> {
    let dir = Path::new(MOUNT);
    let dial = move |caller| {
        let connecting = async move {
            let client = Client::connect_console(&dir.join(CONSOLE_SOCKET_NAME), &caller).await;
            // Its details are of no use in a browser.
            client
                .map(|client| client.channel())
                .map_err(|_| "the manager is not responding".to_owned())
        };
        connecting.boxed()
    };
    let console = Console::shared(Arc::new(dial), context.clock(), rand::random);
    let mut terminate = signal(SignalKind::terminate()).context("cannot handle SIGTERM")?;
    let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, PORT)).await;
    let listener = listener.with_context(|| format!("cannot listen on port {PORT}"))?;
    tokio::select! {
        served = weft_console::serve(listener, console, CancellationToken::new()) => {
            served.context("the console server failed")
        }
        upgraded = upgraded(dir.join(CONSOLE_VERSION_NAME)) => upgraded,
        _ = terminate.recv() => Ok(()),
    }
}

/// Resolves when the daemon has another version. Tasks outlive it, and the next one runs its binary.
async fn upgraded(path: PathBuf) -> anyhow::Result<()> {
    let first = fs::read_to_string(&path).with_context(|| {
        format!(
            "cannot read {}: only the tasks of \"weft console enable\" can run this",
            path.display()
        )
    })?;
    loop {
        tokio::time::sleep(UPGRADE_CHECK_INTERVAL).await;
        if fs::read_to_string(&path).is_ok_and(|now| !now.is_empty() && now != first) {
            eprintln!("this node was upgraded: restarting");
            return Ok(());
        }
    }
}
