//! Walks the tree of commands, for what must hold for all of them, including future ones.

use crate::fake::{FORGED, Fake, UNTRUSTED};
use crate::{json, ok};
use nix::pty::{Winsize, openpty};
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::Read;
use std::path::Path;
use std::process::{Command, Stdio};
use weft_client::terminal_text::is_control;
use weft_proto::wire;

/// These work on machines themselves, serve until they are interrupted, or need a stream in both
/// directions, which the fake lacks.
const NOT_RUN: [&str; 11] = [
    "cluster import",
    "console",
    "daemon",
    "demo",
    "docker",
    "doctor",
    "exec",
    "forward",
    "node add",
    "node upgrade",
    "whoami",
];

/// The arguments of commands for which `web` as every operand is not enough.
const ARGUMENTS: [(&str, &str); 25] = [
    ("backup target update", "--pause web"),
    ("cluster backup", "web"),
    ("cluster join", "--token web web"),
    ("cluster join-token create", "--role worker"),
    ("cluster restore", "web"),
    ("cluster update", "--cert-ttl 2h"),
    ("cluster update-addr", "--advertise-addr 192.0.2.1"),
    ("completion", "bash"),
    ("events", "--since 1 --until 2"),
    ("explain", "web.1 web"),
    ("join", "--token web web"),
    ("network update", "--subnet-add 10.9.0.0/24 web"),
    ("node demote", "--detach web"),
    ("node update", "--label-add a=b web"),
    ("registry login", "--credential-helper web"),
    ("route create", "--host web.example web"),
    ("run", "--detach --like web true"),
    ("service create", "--name web -- fail"),
    ("service scale", "web=1"),
    ("service update", "--force web"),
    ("stack config", "--check ."),
    ("stack forget", "web 1"),
    ("stack refresh", "--from shop web"),
    ("user create", "--role viewer web"),
    ("volume update", "--label-add a=b web"),
];

/// A command without subcommands, with its help.
struct Leaf {
    name: String,
    help: String,
}

fn leaves(fake: &Fake, name: &str) -> Vec<Leaf> {
    let help = ok(fake, &name.split_whitespace().chain(["-h"]).collect::<Vec<_>>());
    let is_list = |heading: &str| heading == "Commands:" || heading.ends_with(" commands:");
    let below: Vec<Leaf> = help
        .split("\n\n")
        .filter(|section| section.lines().next().is_some_and(is_list))
        .flat_map(str::lines)
        .filter_map(|line| line.strip_prefix("  ")?.split(' ').next())
        .filter(|word| !matches!(*word, "" | "help"))
        .flat_map(|word| leaves(fake, format!("{name} {word}").trim()))
        .collect();
    if below.is_empty() { vec![Leaf { name: name.to_owned(), help }] } else { below }
}

impl Leaf {
    fn is_run(&self) -> bool {
        !NOT_RUN.iter().any(|name| self.name == *name || self.name.starts_with(&format!("{name} ")))
    }

    /// Returns a valid command line.
    fn line(&self) -> Vec<&str> {
        let usage = self.help.lines().find(|line| line.starts_with("Usage: ")).unwrap();
        let required = usage.split(' ').filter_map(|word| match word.chars().next()? {
            '<' => Some("web"),
            '-' => Some(word),
            _ => None,
        });
        let own = ARGUMENTS.iter().find(|(name, _)| *name == self.name);
        let arguments: Vec<_> = own.map_or(required.collect(), |(_, it)| it.split(' ').collect());
        self.name.split(' ').chain(arguments).collect()
    }

    fn takes_templates(&self) -> bool {
        self.help.contains("--format <FORMAT>") && self.help.contains("template")
    }
}

/// Runs a command with a terminal as its standard output and error, and returns what that got.
fn on_terminal(fake: &Fake, args: &[&str]) -> String {
    let dir = tempfile::tempdir().unwrap();
    let size = Winsize { ws_row: 50, ws_col: 200, ws_xpixel: 0, ws_ypixel: 0 };
    let terminal = openpty(&size, None).unwrap();
    let mut child = Command::new("timeout")
        .args(["60", env!("CARGO_BIN_EXE_weft"), "--socket"])
        .arg(fake.socket())
        .args(args)
        .env_remove("WEFT_CONTEXT")
        .env("WEFT_CONFIG", dir.path())
        .env("DOCKER_CONFIG", dir.path())
        // Turns the progress bar's own escape sequences off.
        .env("TERM", "dumb")
        .current_dir(&dir)
        .stdin(Stdio::null())
        .stdout(terminal.slave.try_clone().unwrap())
        .stderr(terminal.slave)
        .spawn()
        .unwrap();
    let mut shown = Vec::new();
    // A terminal reports its end as an error.
    drop(File::from(terminal.master).read_to_end(&mut shown));
    let shown = String::from_utf8(shown).unwrap().replace("\r\n", "\n");
    let code = child.wait().unwrap().code();
    assert!(
        !matches!(code, None | Some(2 | 101 | 124)),
        "{args:?} is invalid, crashed or did not end: {code:?} {shown}"
    );
    shown
}

fn is_harmless(shown: &str) -> bool {
    !shown.contains(|c| is_control(c) && c != '\n')
        && !shown.lines().any(|line| line.starts_with(FORGED))
}

#[test]
fn no_command_lets_text_from_the_cluster_control_the_terminal() {
    let (filled, failing) = (Fake::start(), Fake::start());
    filled.fill_untrusted();
    failing.fail_untrusted();
    let (mut harmful, mut reached) = (Vec::new(), BTreeSet::new());
    for leaf in leaves(&filled, "").iter().filter(|leaf| leaf.is_run()) {
        let mut runs = vec![(&failing, "error", vec![]), (&filled, "default", vec![])];
        // Compose files have formats of their own.
        if leaf.help.contains("--format <FORMAT>") && leaf.name != "stack config" {
            runs.extend(
                ["table", "json"].map(|format| (&filled, format, vec!["--format", format])),
            );
        }
        if leaf.takes_templates() {
            runs.push((&filled, "template", vec!["--format", "{{.}}"]));
        }
        for (fake, how, options) in runs {
            let shown = on_terminal(fake, &[leaf.line(), options].concat());
            if !is_harmless(&shown) {
                harmful.push(format!("{} ({how}): {shown:?}", leaf.name));
            }
            if shown.contains(FORGED) {
                reached.insert(format!("{} ({how})", leaf.name));
            }
        }
    }
    assert!(harmful.is_empty(), "{}", harmful.join("\n"));
    // The text has to get that far, or the test proves nothing.
    let kinds = ["config", "network", "node", "secret", "service", "volume"];
    let details = kinds.iter().flat_map(|kind| {
        ["table", "json", "template"].map(|how| format!("{kind} inspect ({how})"))
    });
    let others =
        ["audit", "events", "explain", "service logs", "service ps", "service update", "top"];
    let backups = ["backup ls", "backup target ls", "volume jobs", "volume ls", "volume move"];
    let others =
        others.into_iter().chain(backups).chain(["stack history", "stack diff", "stack rollback"]);
    for run in details.chain(others.map(|name| format!("{name} (default)"))) {
        assert!(reached.contains(&run), "{run} is not among {reached:#?}");
    }
    assert!(reached.iter().filter(|run| run.ends_with("(error)")).count() > 50, "{reached:#?}");
}

#[test]
fn json_pipes_logs_and_configs_keep_their_exact_text() {
    let fake = Fake::start();
    fake.fill_untrusted();
    let label = ["service", "inspect", "web", "--format", "{{.Spec.Labels.note}}"];
    assert_eq!(ok(&fake, &label), format!("{UNTRUSTED}\n"));
    let inspect = ["service", "inspect", "web"];
    let shown: serde_json::Value = serde_json::from_str(&on_terminal(&fake, &inspect)).unwrap();
    assert_eq!(shown[0]["spec"]["labels"]["note"], UNTRUSTED);
    assert_eq!(shown, json(&fake, &inspect));

    let colored = "\x1b[31mred\n\x1b[0m";
    let line = wire::LogLine { line: colored.into(), ..wire::LogLine::default() };
    fake.cluster.set_response("ServiceLogs", &line);
    assert!(on_terminal(&fake, &["service", "logs", "--raw", "web"]).contains(colored));
    fake.set_config_data(colored);
    for format in ["table", "{{.Data}}"] {
        let shown = on_terminal(&fake, &["config", "inspect", "web", "--format", format]);
        assert!(is_harmless(shown.strip_suffix(&format!("{colored}\n")).unwrap()), "{shown:?}");
    }
}

#[test]
fn every_list_takes_json_and_templates() {
    let fake = Fake::start();
    fake.fill_untrusted();
    let mut lists = leaves(&fake, "");
    let names = ["ls", "ps", "services", "certificates", "audit", "events", "jobs"];
    lists.retain(|leaf| names.contains(&leaf.name.rsplit(' ').next().unwrap()));
    assert!(lists.len() >= 19, "{}", lists.len());
    for list in lists {
        assert!(list.takes_templates(), "{}", list.name);
        for format in ["json", "{{json .}}"] {
            let shown = on_terminal(&fake, &[list.line(), vec!["--format", format]].concat());
            let mut values = serde_json::Deserializer::from_str(&shown).into_iter();
            let is_json = values.all(|value: Result<serde_json::Value, _>| value.is_ok());
            assert!(is_json, "{} --format {format}: {shown}", list.name);
        }
    }
}

/// Everything else prints through `output` or the crate's own macros, which filter.
#[test]
fn only_a_few_files_write_to_the_terminal_directly() {
    fn visit(dir: &Path, found: &mut BTreeSet<String>) {
        for path in fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()) {
            if path.is_dir() {
                visit(&path, found);
                continue;
            }
            let code = fs::read_to_string(&path).unwrap().replace("().is_terminal()", "");
            if ["stdout()", "stderr()", " print!", "std::print", "std::eprint"]
                .iter()
                .any(|it| code.contains(it))
            {
                found.insert(path.to_str().unwrap().rsplit("/src/").next().unwrap().to_owned());
            }
        }
    }
    let mut found = BTreeSet::new();
    visit(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../client/cli/src"), &mut found);
    let filtering = [
        "convergence/progress_reporter.rs",
        "output/mod.rs",
        "print_macros.rs",
        "command/top/mod.rs",
    ];
    let raw = [
        "command/cluster/backup_restore.rs",
        "command/cp.rs",
        "command/dial_stdio.rs",
        "command/exec.rs",
        "command/run_streams.rs",
        "command/service/logs/mod.rs",
    ];
    // A build's output is that of the user's own engine.
    let without_text = ["command/console/mod.rs", "command/image/engine.rs", "terminal.rs"];
    let allowed = filtering.into_iter().chain(raw).chain(without_text).map(str::to_owned);
    assert_eq!(found, allowed.collect());
}
