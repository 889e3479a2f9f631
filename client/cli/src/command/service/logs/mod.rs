//! `weft service logs`, `weft stack logs` and `weft job logs`.

mod context;
mod last_lines;
mod one_run;
mod pretty;
mod reconnect;
mod service_names;

use crate::cli_context::CliContext;
use crate::fetch;
use crate::output::ReadArgs;
use crate::render::task::NodeNames;
use crate::render::time;
use clap::Args;
use context::Matches;
use last_lines::LastLines;
use one_run::RunTasks;
use reconnect::LogStream;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::io::Write;
use weft_client::terminal_text::one_line;
use weft_client::time_point::TimePoint;
use weft_client::{Client, time_point};
use weft_proto::log_pattern::LogPattern;
use weft_proto::time::Timestamp;
use weft_proto::{Name, NodeId, TaskId, log_pattern, wire};

/// Options of `weft service logs`.
#[derive(Debug, Args)]
pub(crate) struct LogsArgs {
    /// Service, or a single task such as web.1 or its ID; also one that was removed
    #[arg(value_name = "SERVICE|TASK")]
    target: String,
    #[command(flatten)]
    options: LogOptions,
}

/// Options of `weft stack logs`.
#[derive(Debug, Args)]
pub(crate) struct StackLogsArgs {
    /// Stack name
    #[arg(value_name = "STACK")]
    stack: Name,
    /// Show only these services, named as in the stack's file or in full
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
    #[command(flatten)]
    options: LogOptions,
}

/// Options of `weft job logs`.
#[derive(Debug, Args)]
pub(crate) struct JobLogsArgs {
    /// Name, ID or unique ID prefix of the job's service
    #[arg(value_name = "JOB")]
    target: String,
    /// Number of the run, as in `weft job ls` [default: the last run]
    #[arg(value_name = "RUN")]
    number: Option<u64>,
    #[command(flatten)]
    options: LogOptions,
}

#[derive(Debug, Args)]
struct LogOptions {
    /// Follow log output
    #[arg(short, long)]
    follow: bool,
    /// Number of lines to show from the end of each task's log [default: all]
    #[arg(short = 'n', long, value_name = "LINES", value_parser = tail)]
    tail: Option<Tail>,
    /// Show logs since a timestamp (as printed by --timestamps, or Unix time in seconds) or a
    /// relative time (e.g. 10m)
    #[arg(long, value_name = "TIME", value_parser = time_point::parse)]
    since: Option<TimePoint>,
    /// Show logs before a timestamp or a relative time
    #[arg(long, value_name = "TIME", value_parser = time_point::parse, conflicts_with = "follow")]
    until: Option<TimePoint>,
    /// Show only lines that match a regular expression; --tail then counts these
    #[arg(short, long, value_name = "PATTERN", allow_hyphen_values = true)]
    grep: Option<String>,
    /// Ignore case in --grep
    #[arg(short, long, requires = "grep")]
    ignore_case: bool,
    /// Also show this many lines of the same task before and after each match of --grep
    #[arg(short = 'C', long, value_name = "LINES", requires = "grep", conflicts_with = "tail", value_parser = clap::value_parser!(u16).range(..=1_000))]
    around: Option<u16>,
    /// Show lines of JSON as their level, message and other fields
    #[arg(long)]
    pretty: bool,
    /// Show timestamps, in UTC
    #[arg(short, long)]
    timestamps: bool,
    /// Do not prefix lines with the task name
    #[arg(long)]
    raw: bool,
    #[command(flatten)]
    read: ReadArgs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Tail {
    All,
    Lines(u32),
}

fn tail(text: &str) -> Result<Tail, String> {
    match text {
        "all" => Ok(Tail::All),
        number => match number.parse() {
            Ok(lines) => Ok(Tail::Lines(lines)),
            Err(_) => Err("expected a number of lines, or all".to_owned()),
        },
    }
}

fn request(args: &LogOptions, now: Timestamp) -> wire::ServiceLogsRequest {
    let (all, tail) = match args.tail {
        None | Some(Tail::All) => (true, 0),
        Some(Tail::Lines(lines)) => (false, lines),
    };
    let millis = |time: Option<TimePoint>| time.map_or(0, |time| time.millis(now));
    let grep = args.grep.clone().unwrap_or_default();
    wire::ServiceLogsRequest {
        grep: if args.ignore_case { log_pattern::ignoring_case(&grep) } else { grep },
        marks: true,
        follow: args.follow,
        tail,
        all,
        since_ms: millis(args.since),
        until_ms: millis(args.until),
        ..wire::ServiceLogsRequest::default()
    }
}

/// Names of the tasks and nodes that log lines come from.
#[derive(Debug, Default)]
struct Sources {
    nodes: NodeNames,
    /// Task IDs by task name. A replaced task has the same name as its successor.
    tasks: BTreeMap<String, BTreeSet<String>>,
}

pub(super) async fn run(context: &CliContext, args: LogsArgs) -> anyhow::Result<()> {
    let client = context.connect().await?.with_read_options(args.options.read);
    let request = request(&args.options, context.now());
    let request = wire::ServiceLogsRequest { target: args.target, ..request };
    show(context, client, &args.options, request, &[], None).await
}

pub(crate) async fn of_stack(context: &CliContext, args: StackLogsArgs) -> anyhow::Result<()> {
    let client = context.connect().await?.with_read_options(args.options.read);
    let (stack, request) = (args.stack.to_string(), request(&args.options, context.now()));
    let request = wire::ServiceLogsRequest { stack, ..request };
    show(context, client, &args.options, request, &args.services, None).await
}

pub(crate) async fn of_job(context: &CliContext, args: &JobLogsArgs) -> anyhow::Result<()> {
    let client = context.connect().await?.with_read_options(args.options.read);
    let (job, _) = fetch::service(&client, &args.target).await?;
    one_run::check_has_run(&job, context.now())?;
    let mut request = request(&args.options, context.now());
    request.target = job.id.to_string();
    let tasks = RunTasks::select(&job, args.number, &mut request)?;
    show(context, client, &args.options, request, &[], Some(&tasks)).await
}

async fn show(
    context: &CliContext,
    client: Client,
    args: &LogOptions,
    mut request: wire::ServiceLogsRequest,
    services: &[String],
    of_run: Option<&RunTasks>,
) -> anyhow::Result<()> {
    let mut sources = Sources::default();
    let mut matches = None;
    if let Some(around) = args.around {
        // Nodes would send only the matches.
        let pattern = LogPattern::new(&std::mem::take(&mut request.grep))
            .map_err(|error| anyhow::anyhow!("the pattern {error}"))?;
        matches = pattern.map(|pattern| Matches::new(pattern, around.into()));
    }
    service_names::check(&client, &request.stack, services).await?;
    let selected: BTreeSet<String> =
        services.iter().flat_map(|name| service_names::spellings(&request.stack, name)).collect();
    request.services = selected.iter().cloned().collect();
    request.read = client.read_options();
    let mut last_lines = of_run.and_then(|_| LastLines::take_over(&mut request));
    let mut lines = LogStream::open(context, client, request).await?;
    let (mut is_incomplete, mut has_output) = (false, false);
    while let Some(line) = lines.next().await? {
        let service = line.task_name.rsplit_once('.').map(|(service, _)| service);
        if service.is_some_and(|it| !selected.is_empty() && !selected.contains(it))
            || of_run.is_some_and(|tasks| !tasks.shows(&line))
        {
            continue;
        }
        match line.mark() {
            wire::LogMark::PastEnd => continue,
            wire::LogMark::Replaced if args.raw || args.grep.is_some() || of_run.is_some() => {
                continue;
            }
            wire::LogMark::Replaced
            | wire::LogMark::Unreached
            | wire::LogMark::Back
            | wire::LogMark::Unspecified => {}
            wire::LogMark::Missing => is_incomplete = true,
        }
        if !args.raw {
            sources.resolve_names(&lines.client, &line).await;
        }
        let shown = match &mut matches {
            Some(matches) if line.note.is_empty() => matches.select(line),
            Some(_) | None => vec![line],
        };
        for line in shown {
            has_output |= line.note.is_empty();
            match &mut last_lines {
                Some(last_lines) if line.note.is_empty() => last_lines.push(line),
                Some(_) | None => print(args, &sources, &line)?,
            }
        }
    }
    for line in last_lines.into_iter().flat_map(LastLines::into_lines) {
        print(args, &sources, &line)?;
    }
    anyhow::ensure!(
        has_output || !is_incomplete,
        "no lines to show, and some logs could not be read: see above, and \"weft node ls\""
    );
    if of_run.is_some() && !has_output {
        eprintln!("weft: the run has written no such lines, or its nodes no longer keep them");
    }
    Ok(())
}

impl Sources {
    /// Resolves the task and node names of a line from the service's tasks: a user who can read
    /// logs can list tasks, but not necessarily nodes. Each name is resolved once.
    async fn resolve_names(&mut self, client: &Client, line: &wire::LogLine) {
        let Some((service, _)) = line.task_name.rsplit_once('.') else {
            return;
        };
        let known = self.tasks.get(&line.task_name);
        if known.is_some_and(|ids| ids.contains(&line.task_id)) {
            return;
        }
        // Thousands of removed tasks may have this name.
        let node = line.node_id.parse::<NodeId>().ok();
        let is_resolved = known.is_some() && node.is_some_and(|it| self.nodes.contains_key(&it));
        if !is_resolved && let Ok((tasks, nodes)) = fetch::tasks(client, service).await {
            // Tasks without a node have written nothing.
            for task in tasks.iter().filter(|task| task.node.is_some()) {
                self.add(task.name(), task.id.to_string());
            }
            self.nodes.extend(nodes);
        }
        self.add(line.task_name.clone(), line.task_id.clone());
        if let Some(node) = node.filter(|node| !self.nodes.contains_key(node)) {
            // It has only removed tasks.
            let all = fetch::nodes(client).await.map(|nodes| nodes.all).unwrap_or_default();
            let name =
                all.iter().find(|it| it.id == node).map(|it| it.description.hostname.as_str());
            self.nodes.insert(node, name.unwrap_or(node.short()).to_owned());
        }
    }

    fn add(&mut self, name: String, id: String) {
        self.tasks.entry(name).or_default().insert(id);
    }

    /// Returns the prefix of a line, such as `web.1@n2`. If several tasks had the same name, adds
    /// the ID: `web.1.dn45gvspin64@n2`.
    fn prefix(&self, line: &wire::LogLine) -> String {
        let mut prefix = line.task_name.clone();
        let several = self.tasks.get(&prefix).is_some_and(|ids| ids.len() > 1);
        if let Some(id) = line.task_id.parse::<TaskId>().ok().filter(|_| several) {
            prefix = format!("{prefix}.{}", id.short());
        }
        let node = line.node_id.parse::<NodeId>().ok();
        if let Some(node) = node {
            let known = self.nodes.get(&node);
            prefix = format!("{prefix}@{}", known.map_or(node.short(), String::as_str));
        }
        one_line(&prefix)
    }
}

/// Prints a line to standard output or standard error, as the task did.
fn print(args: &LogOptions, sources: &Sources, line: &wire::LogLine) -> io::Result<()> {
    let bytes = &text(args, sources, line);
    if line.stderr || !line.note.is_empty() {
        io::stderr().lock().write_all(bytes)
    } else {
        let mut out = io::stdout().lock();
        out.write_all(bytes)?;
        // Flushed per line, for `--follow`.
        out.flush()
    }
}

fn text(args: &LogOptions, sources: &Sources, line: &wire::LogLine) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(line.line.len() + 32);
    if !line.note.is_empty() {
        bytes.extend_from_slice(b"weft: ");
        if !line.task_name.is_empty() {
            bytes.extend_from_slice(sources.prefix(line).as_bytes());
            bytes.extend_from_slice(b": ");
        }
        bytes.extend_from_slice(one_line(&line.note).as_bytes());
        bytes.push(b'\n');
        return bytes;
    }
    if args.timestamps {
        let at = time::rfc3339(Timestamp::from_millis(line.at_ms));
        bytes.extend_from_slice(at.as_bytes());
        bytes.push(b' ');
    }
    if !args.raw {
        bytes.extend_from_slice(sources.prefix(line).as_bytes());
        bytes.extend_from_slice(b" | ");
    }
    match args.pretty.then(|| pretty::format(&line.line)).flatten() {
        Some(text) => bytes.extend_from_slice(text.as_bytes()),
        None => bytes.extend_from_slice(line.line.strip_suffix(b"\n").unwrap_or(&line.line)),
    }
    bytes.push(b'\n');
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    fn args() -> LogOptions {
        LogOptions {
            grep: None,
            around: None,
            pretty: false,
            ignore_case: false,
            follow: false,
            tail: None,
            since: None,
            until: None,
            timestamps: false,
            raw: false,
            read: ReadArgs::default(),
        }
    }

    fn line(text: &[u8], note: &str) -> wire::LogLine {
        wire::LogLine {
            task_id: String::new(),
            task_name: "web.1".to_owned(),
            node_id: NodeId::from_entropy(7).to_string(),
            at_ms: 1_795_187_045_678,
            stderr: false,
            line: text.to_vec(),
            note: note.to_owned(),
            ..wire::LogLine::default()
        }
    }

    fn sources() -> Sources {
        Sources {
            nodes: NodeNames::from([(NodeId::from_entropy(7), "n2".to_owned())]),
            ..Sources::default()
        }
    }

    #[test]
    fn a_line_has_its_task_node_and_optional_timestamp() {
        let show = |args: &LogOptions, line: &wire::LogLine| {
            String::from_utf8(text(args, &sources(), line)).unwrap()
        };
        assert_eq!(show(&args(), &line(b"hello\n", "")), "web.1@n2 | hello\n");
        let stamped = LogOptions { timestamps: true, ..args() };
        assert_eq!(
            show(&stamped, &line(b"hello", "")),
            "2026-11-20T15:04:05.678Z web.1@n2 | hello\n"
        );
        let raw = LogOptions { raw: true, ..args() };
        assert_eq!(show(&raw, &line(b"hello", "")), "hello\n");
        assert_eq!(
            show(&raw, &line(b"", "node n2 does not answer")),
            "weft: web.1@n2: node n2 does not answer\n"
        );
        let nobody =
            wire::LogLine { note: "no task has a node yet".to_owned(), ..wire::LogLine::default() };
        assert_eq!(show(&args(), &nobody), "weft: no task has a node yet\n");
    }

    #[test]
    fn lines_of_a_task_and_its_predecessor_have_different_prefixes() {
        let [old, new] = [1, 2].map(TaskId::from_entropy);
        let by = |task: TaskId| wire::LogLine { task_id: task.to_string(), ..line(b"hello", "") };
        let mut sources = sources();
        sources.add("web.1".to_owned(), old.to_string());
        assert_eq!(sources.prefix(&by(old)), "web.1@n2");
        sources.add("web.1".to_owned(), new.to_string());
        for task in [old, new] {
            let expected = format!("web.1.{}@n2", task.short());
            assert_eq!(sources.prefix(&by(task)), expected);
        }
    }

    #[test]
    fn the_request_has_the_tail_and_time_range() {
        let now = Timestamp::from_millis(1_000_000);
        assert!(request(&args(), now).all);
        let some = LogOptions {
            tail: Some(tail("5").unwrap()),
            since: Some(time_point::parse("10m").unwrap()),
            until: Some(time_point::parse("1970-01-01T00:15:00Z").unwrap()),
            follow: true,
            ..args()
        };
        let request = request(&some, now);
        assert_eq!((request.all, request.tail, request.follow), (false, 5, true));
        assert_eq!((request.since_ms, request.until_ms), (400_000, 900_000));
        assert!(tail("-1").is_err());
    }
}
