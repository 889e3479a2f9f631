//! Generates the command reference from the binary's help, and checks that the committed pages are current.
#![expect(clippy::unwrap_used, reason = "tests")]

use std::fs;
use std::path::Path;
use std::process::Command;

const REGENERATE: &str = "make reference";

/// Separates the handwritten part of a page from the generated part that follows it.
const MARKER: &str =
    "<!-- Generated from the help by daemon/tests/reference.rs. Do not edit below. -->\n";

const GLOBAL_OPTIONS: &str = "Global options";

/// clap indents the name of an option by at most this much, and its description by more.
const MAX_NAME_INDENT: usize = 6;

/// A heading or paragraph of the help, with the indented lines below it.
struct Section {
    text: String,
    body: Vec<String>,
}

impl Section {
    fn heading(&self) -> &str {
        self.text.trim_end_matches(':')
    }

    fn lists_commands(&self) -> bool {
        self.text == "Commands:" || self.text.ends_with(" commands:")
    }

    /// The names and descriptions, if this is a list of commands, arguments or options.
    fn entries(&self) -> Option<Vec<(&str, String)>> {
        let first = self.body.first()?.trim_start();
        if !self.lists_commands() && !first.starts_with(['-', '<', '[']) {
            return None;
        }
        let mut entries: Vec<(&str, String)> = Vec::new();
        for line in self.body.iter().filter(|line| !line.is_empty()) {
            let text = line.trim_start();
            if line.len() - text.len() <= MAX_NAME_INDENT {
                let (name, description) = text.split_once("  ").unwrap_or((text, ""));
                entries.push((name, escape(description)));
            } else {
                let description = &mut entries.last_mut()?.1;
                if !description.is_empty() {
                    description.push_str("<br>");
                }
                description.push_str(&escape(text));
            }
        }
        entries.retain(|(name, _)| *name != "-h, --help");
        Some(entries)
    }

    /// Renders the section as part of the help of `command`.
    fn to_markdown(&self, command: &str) -> String {
        if let Some(usage) = self.text.strip_prefix("Usage: ") {
            let lines: Vec<_> =
                [usage].into_iter().chain(self.body.iter().map(|line| line.trim())).collect();
            return format!("```\n{}\n```\n\n", lines.join("\n").trim_end());
        }
        if let Some(entries) = self.entries() {
            let rows = entries.into_iter().map(|(name, description)| {
                let name = if self.lists_commands() {
                    link(name, &format!("{command} {name}"))
                } else {
                    format!("`{}`", name.replace('|', "\\|"))
                };
                [name, description]
            });
            return table([self.heading(), "Description"], rows);
        }
        let paragraph = format!("{}\n\n", escape(&self.text));
        let code: Vec<_> =
            self.body.iter().map(|line| line.strip_prefix("  ").unwrap_or(line)).collect();
        match code.join("\n").trim_matches('\n') {
            "" => paragraph,
            code => format!("{paragraph}```\n{code}\n```\n\n"),
        }
    }
}

/// The help of one command, and of the subcommands that it lists.
struct Help {
    /// The full command, such as `weft service create`.
    command: String,
    sections: Vec<Section>,
    subcommands: Vec<Help>,
}

impl Help {
    fn of(command: &str) -> Help {
        let output = Command::new(env!("CARGO_BIN_EXE_weft"))
            .env_clear()
            .args(command.split(' ').skip(1))
            .arg("--help")
            .output()
            .unwrap();
        assert!(output.status.success(), "{command} --help: {output:?}");

        let mut sections: Vec<Section> = Vec::new();
        for line in String::from_utf8(output.stdout).unwrap().lines().map(str::trim_end) {
            match sections.last_mut() {
                Some(last) if line.is_empty() || line.starts_with(' ') => {
                    last.body.push(line.to_owned());
                }
                // A paragraph that continues on the next line.
                Some(last) if last.body.is_empty() => last.text.extend([" ", line]),
                _ => sections.push(Section { text: line.to_owned(), body: Vec::new() }),
            }
        }
        let subcommands = sections
            .iter()
            .filter(|section| section.lists_commands())
            .flat_map(|section| section.entries().unwrap())
            .map(|(name, _)| Help::of(&format!("{command} {name}")))
            .collect();
        Help { command: command.to_owned(), sections, subcommands }
    }

    fn link(&self) -> String {
        link(self.command.rsplit(' ').next().unwrap(), &self.command)
    }

    /// Renders the sections that `include` selects.
    fn render(&self, include: impl Fn(&Section) -> bool) -> String {
        self.sections
            .iter()
            .filter(|section| include(section))
            .map(|section| section.to_markdown(&self.command))
            .collect()
    }

    /// Renders the command and its subcommands, each under its own heading.
    fn to_markdown(&self) -> String {
        let level = "#".repeat(self.command.split(' ').count());
        let body = if self.command == "weft daemon" {
            self.render(|section| section.entries().is_none())
                + "See [Daemon options](daemon.md).\n\n"
        } else {
            self.render(|section| section.heading() != GLOBAL_OPTIONS)
        };
        let subcommands: String = self.subcommands.iter().map(Help::to_markdown).collect();
        format!("{level} {}\n\n{body}{subcommands}", self.command)
    }
}

fn link(text: &str, command: &str) -> String {
    format!("[`{text}`](#{})", command.replace(' ', "-"))
}

/// Renders a table, or nothing if it has no rows.
fn table<const N: usize>(header: [&str; N], rows: impl Iterator<Item = [String; N]>) -> String {
    let rows: Vec<_> = rows.map(|cells| format!("| {} |", cells.join(" | "))).collect();
    if rows.is_empty() {
        return String::new();
    }
    format!("| {} |\n|{}\n{}\n\n", header.join(" | "), "---|".repeat(N), rows.join("\n"))
}

/// Escapes Markdown syntax, except for code spans, and collapses the spaces that align columns.
fn escape(text: &str) -> String {
    let mut escaped = String::new();
    let mut in_code = false;
    for c in text.split_whitespace().collect::<Vec<_>>().join(" ").chars() {
        in_code ^= c == '`';
        if c == '|' || (!in_code && "\\*<$~".contains(c)) {
            escaped.push('\\');
        }
        escaped.push(c);
    }
    escaped
}

/// Compares the generated part of a page, or rewrites it if `WEFT_BLESS` is set.
fn check(page: &str, generated: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference").join(page);
    let current = fs::read_to_string(&path).unwrap();
    let (handwritten, _) = current.split_once(MARKER).unwrap();
    let expected = format!("{handwritten}{MARKER}\n{}\n", generated.trim_end());
    if std::env::var_os("WEFT_BLESS").is_some() {
        fs::write(&path, expected).unwrap();
        return;
    }
    let line = current.lines().zip(expected.lines()).take_while(|(a, b)| a == b).count() + 1;
    assert!(
        current == expected,
        "docs/reference/{page} differs from the help at line {line}; regenerate it with: {REGENERATE}"
    );
}

#[test]
fn the_command_reference_matches_the_help() {
    let weft = Help::of("weft");
    let contents = weft.subcommands.iter().map(|help| {
        let subcommands: Vec<_> = help.subcommands.iter().map(Help::link).collect();
        [help.link(), escape(&help.sections[0].text), subcommands.join(", ")]
    });
    let contents = table(["Command", "Description", "Subcommands"], contents);
    let global = weft.render(|section| section.heading() == GLOBAL_OPTIONS);
    let commands: String = weft.subcommands.iter().map(Help::to_markdown).collect();
    check("commands.md", &format!("{contents}## {GLOBAL_OPTIONS}\n\n{global}{commands}"));
}

#[test]
fn the_daemon_reference_matches_the_help() {
    let options = Help::of("weft daemon")
        .render(|section| section.entries().is_some() && section.heading() != GLOBAL_OPTIONS);
    check("daemon.md", &options);
}
