//! `weft events`.

mod range;

use self::range::{Bound, Range};
use crate::cli_context::CliContext;
use crate::output::row_format::ListFormat;
use crate::render::event;
use crate::render::event::{EventRow, ObjectSnapshot};
use anyhow::Context as _;
use clap::Args;
use std::str::FromStr;
use std::time::Duration;
use tokio::time::{sleep, timeout};
use weft_client::watch::{Tracker, Update};
use weft_client::{Client, RequestError};
use weft_proto::wire;

/// Delay between reconnects.
const RECONNECT_DELAY: Duration = Duration::from_millis(300);

/// Options of `weft events`.
#[derive(Debug, Args)]
#[command(
    after_help = "Example:\n  weft events --since 10m --filter kind=service --filter kind=task"
)]
pub(crate) struct EventsArgs {
    /// Show events since a timestamp (e.g. 2026-12-21T16:00:00Z, or Unix time in seconds) or a
    /// relative time (e.g. 10m), or after a revision [default: new events only]
    #[arg(long, value_name = "TIME|REVISION", allow_hyphen_values = true)]
    since: Option<Bound>,
    /// Exit at this time, or after this revision, instead of following
    #[arg(long, value_name = "TIME|REVISION", allow_hyphen_values = true)]
    until: Option<Bound>,
    /// Filter events by kind (cluster, node, network, volume, service, task, secret, config, user,
    /// join-token, keys), name or action (create, update, remove); multiple values for the same key
    /// match any of them. As in Docker, type is an alias for kind, event for action, and
    /// service=NAME, node=NAME, network=NAME, secret=NAME and config=NAME select one object
    #[arg(short, long, value_name = "KEY=VALUE")]
    filter: Vec<Filter>,
    /// Format output: table, json (one object per line), or a Go template for each event (e.g.
    /// '{{.Kind}} {{.Name}}'); templates work as in Docker
    #[arg(long, value_name = "FORMAT", default_value = "table")]
    format: ListFormat,
}

/// Parsed `--filter`.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Filter {
    Kind(wire::ObjectKind),
    Name(String),
    Action(String),
    /// One object by its name or ID.
    Object(wire::ObjectKind, String),
}

impl FromStr for Filter {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (key, value) = text.split_once('=').unwrap_or((text, ""));
        match (key, value) {
            ("kind" | "type", kind) => match kind {
                "cluster" => Ok(Filter::Kind(wire::ObjectKind::Cluster)),
                "node" => Ok(Filter::Kind(wire::ObjectKind::Node)),
                "network" => Ok(Filter::Kind(wire::ObjectKind::Network)),
                "service" => Ok(Filter::Kind(wire::ObjectKind::Service)),
                "task" => Ok(Filter::Kind(wire::ObjectKind::Task)),
                "user" => Ok(Filter::Kind(wire::ObjectKind::User)),
                "secret" => Ok(Filter::Kind(wire::ObjectKind::Secret)),
                "config" => Ok(Filter::Kind(wire::ObjectKind::Config)),
                "keys" => Ok(Filter::Kind(wire::ObjectKind::KeyRing)),
                "volume" => Ok(Filter::Kind(wire::ObjectKind::Volume)),
                "join-token" => Ok(Filter::Kind(wire::ObjectKind::JoinToken)),
                _ => Err(
                    "unknown kind: expected cluster, node, network, volume, service, task, secret, \
                     config, user, join-token or keys"
                        .to_owned(),
                ),
            },
            ("name", name) if !name.is_empty() => Ok(Filter::Name(name.to_owned())),
            ("action" | "event", action @ ("create" | "update" | "remove")) => {
                Ok(Filter::Action(action.to_owned()))
            }
            ("action" | "event", _) => {
                Err("unknown action: expected create, update or remove".to_owned())
            }
            ("service" | "node" | "network" | "volume" | "secret" | "config", name) if !name.is_empty() => {
                let kind: Filter = format!("kind={key}").parse()?;
                Ok(match kind {
                    Filter::Kind(kind) => Filter::Object(kind, name.to_owned()),
                    Filter::Name(_) | Filter::Action(_) | Filter::Object(..) => kind,
                })
            }
            _ => Err(
                "unknown filter: expected kind=, name=, action=, service=, node=, network=, \
                 secret= or config="
                    .to_owned(),
            ),
        }
    }
}

/// Reports whether an event matches one filter of each key. Kinds are filtered by the manager.
fn matches_filters(filters: &[Filter], row: &EventRow) -> bool {
    let any = |of: &dyn Fn(&Filter) -> Option<bool>| {
        let mut fitting = filters.iter().filter_map(of).peekable();
        fitting.peek().is_none() || fitting.any(|matches_filters| matches_filters)
    };
    // Tasks match the name of their service: web.1 matches web.
    let named = |name: &str| {
        row.name == name
            || row.id == name
            || row.name.strip_prefix(name).is_some_and(|rest| rest.starts_with('.'))
    };
    any(&|filter| match filter {
        Filter::Name(name) => Some(named(name)),
        Filter::Kind(_) | Filter::Action(_) | Filter::Object(..) => None,
    }) && any(&|filter| match filter {
        Filter::Action(action) => Some(row.action.word() == action),
        Filter::Kind(_) | Filter::Name(_) | Filter::Object(..) => None,
    }) && any(&|filter| match filter {
        Filter::Object(_, name) => Some(row.name == *name || row.id == *name),
        Filter::Kind(_) | Filter::Name(_) | Filter::Action(_) => None,
    })
}

/// Marks an error that a new connection would not help with.
#[derive(Debug, thiserror::Error)]
#[error("cannot print an event")]
struct CannotPrint;

pub(super) async fn run(context: &CliContext, args: &EventsArgs) -> anyhow::Result<()> {
    // Rejects an unsuitable format before the first event.
    args.format.print_lines(&[], event::line)?;
    // A failure of the first connection is reported, not retried.
    let client = context.connect().await?;
    let mut revision = 0;
    if range::needs_revision(args.since, args.until) {
        // Every user may list services.
        let listed = client.control().list_services(wire::ListServicesRequest::default()).await;
        let shown = listed.map_err(RequestError::from)?.into_inner().shown;
        revision = shown.unwrap_or_default().revision;
    }
    let now = context.now();
    let range = Range::new(args.since, args.until, now, revision)?;
    let followed = follow(context, client, args, range);
    match range.time_left(now) {
        Some(left) => timeout(left, followed).await.unwrap_or(Ok(())),
        None => followed.await,
    }
}

/// Streams events, and reconnects when the stream breaks.
async fn follow(
    context: &CliContext,
    client: Client,
    args: &EventsArgs,
    range: Range,
) -> anyhow::Result<()> {
    let mut tracker = Tracker::<ObjectSnapshot>::new(range.since_revision);
    let mut client = Some(client);
    let mut troubled = false;
    loop {
        let seen_revision = tracker.revision();
        let broken = match client.take() {
            Some(client) => match stream(&client, args, range, &mut tracker).await {
                Ok(()) => return Ok(()),
                Err(broken) => broken,
            },
            None => match context.connect().await {
                Ok(again) => {
                    client = Some(again);
                    continue;
                }
                Err(unreachable) => unreachable,
            },
        };
        let error = broken.downcast_ref::<RequestError>();
        if error.is_some_and(|error| !error.is_transient() && !error.is_disconnected()) {
            return Err(broken);
        }
        if broken.is::<CannotPrint>() || broken.is::<std::io::Error>() {
            return Err(broken);
        }
        tracker.interrupted();
        troubled &= tracker.revision() == seen_revision;
        if !troubled {
            let seen_revision = tracker.revision();
            eprintln!("weft: {broken:#}; reconnecting, to resume after revision {seen_revision}");
            troubled = true;
        }
        sleep(RECONNECT_DELAY).await;
    }
}

/// Reads one stream until it breaks or reaches `--until`.
async fn stream(
    client: &Client,
    args: &EventsArgs,
    range: Range,
    tracker: &mut Tracker<ObjectSnapshot>,
) -> anyhow::Result<()> {
    let kinds = args.filter.iter().filter_map(|filter| match filter {
        Filter::Kind(kind) | Filter::Object(kind, _) => Some((*kind).into()),
        Filter::Name(_) | Filter::Action(_) => None,
    });
    let request = wire::WatchRequest {
        since_revision: tracker.revision(),
        kinds: kinds.collect(),
        until_revision: range.until_revision.unwrap_or_default(),
        since_ms: range.since_ms.unwrap_or_default(),
    };
    let mut events =
        client.control().watch(request).await.map_err(RequestError::from)?.into_inner();
    loop {
        if range.until_revision.is_some_and(|until| tracker.revision() >= until) {
            return Ok(());
        }
        let Some(event) = events.message().await.map_err(RequestError::from)? else {
            anyhow::bail!("the manager closed the stream");
        };
        match tracker.take(event)? {
            Update::Changes(changes) => {
                let mut rows: Vec<EventRow> = changes.into_iter().map(EventRow::from).collect();
                rows.retain(|row| range.contains(row) && matches_filters(&args.filter, row));
                args.format.print_lines(&rows, event::line).context(CannotPrint)?;
            }
            Update::Missed { since, reason } => eprintln!(
                "weft: events after revision {since} were missed: {reason}; continuing with new \
                 events"
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::render::event::Action;
    use crate::test_cli::Cli;
    use clap::CommandFactory;
    use weft_proto::time::Timestamp;

    fn row(name: &str, action: Action) -> EventRow {
        EventRow {
            revision: 1,
            at: Timestamp::from_millis(0),
            kind: "task",
            id: "id".to_owned(),
            name: name.to_owned(),
            action,
            changes: Vec::new(),
        }
    }

    fn filters(texts: &[&str]) -> Vec<Filter> {
        texts.iter().map(|text| text.parse().unwrap()).collect()
    }

    #[test]
    fn one_filter_of_each_key_must_match() {
        let web = row("web.1", Action::Update);
        for (texts, fitting) in [
            (&[][..], true),
            (&["name=web"], true),
            (&["name=we"], false),
            (&["name=db", "name=web.1"], true),
            (&["name=web", "action=remove"], false),
            (&["name=web", "action=remove", "action=update"], true),
            (&["kind=task"], true),
            (&["event=update"], true),
            (&["event=create"], false),
            (&["node=web.1"], true),
            (&["node=web"], false),
        ] {
            assert_eq!(matches_filters(&filters(texts), &web), fitting, "{texts:?}");
        }
    }

    #[test]
    fn the_help_lists_every_kind_that_a_filter_accepts() {
        let weft = Cli::command();
        let events = weft.find_subcommand("events").unwrap();
        let mut flags = events.get_arguments();
        let filter = flags.find(|flag| flag.get_id() == "filter").unwrap();
        let help = filter.get_help().unwrap().to_string();
        let kinds = "kind=thing".parse::<Filter>().unwrap_err();
        let kinds = kinds.strip_prefix("unknown kind: expected ").unwrap();
        for kind in kinds.replace(" or ", ", ").split(", ") {
            assert!(format!("kind={kind}").parse::<Filter>().is_ok(), "{kind}");
            assert!(help.contains(kind), "{kind} is not in {help:?}");
        }
    }

    #[test]
    fn an_invalid_filter_is_rejected() {
        for text in ["kind=thing", "action=explode", "name=", "web", "colour=red"] {
            text.parse::<Filter>().unwrap_err();
        }
    }
}
