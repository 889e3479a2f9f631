//! Reads `table.txt`, whose header describes its format.

use anyhow::{Context, bail};
use std::path::{Path, PathBuf};

/// An outage or a harmless event.
#[derive(Default)]
pub(super) struct Row {
    pub(super) name: String,
    /// Part of the name of each of its objects. Unlike `name`, no sentence has it by chance.
    pub(super) object: String,
    pub(super) is_outage: bool,
    pub(super) in_ci: bool,
    /// Role of its own node.
    pub(super) node: Option<String>,
    /// Verbs and their arguments.
    pub(super) steps: Vec<(String, String)>,
}

/// Rows that share a cluster.
pub(super) struct Group {
    pub(super) name: String,
    pub(super) managers: usize,
    pub(super) rows: Vec<Row>,
}

/// Returns the path of a file beside this one.
pub(super) fn file(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/end_to_end/monitoring/outages").join(name)
}

pub(super) fn read() -> anyhow::Result<Vec<Group>> {
    let text = std::fs::read_to_string(file("table.txt"))?;
    let mut groups: Vec<Group> = Vec::new();
    for (number, line) in (1..).zip(text.lines().map(str::trim)) {
        let (verb, rest) = line.split_once(' ').unwrap_or((line, ""));
        let (name, detail) = rest.split_once(": ").unwrap_or_default();
        let name = name.to_owned();
        match (verb, groups.last_mut()) {
            ("" | "#" | "report" | "like", _) => {}
            ("cluster", _) => groups.push(Group { name, managers: detail.parse()?, rows: vec![] }),
            ("outage" | "harmless", Some(group)) => {
                let (object, is_outage) = (format!("row{number:03}"), verb == "outage");
                group.rows.push(Row { name, object, is_outage, ..Row::default() });
            }
            (_, Some(group)) => {
                let row = group.rows.last_mut().with_context(|| format!("no row for {line}"))?;
                match verb {
                    "ci" => row.in_ci = true,
                    "node" => row.node = Some(rest.to_owned()),
                    _ => row.steps.push((verb.to_owned(), rest.to_owned())),
                }
            }
            (_, None) => bail!("no cluster for {line}"),
        }
    }
    Ok(groups)
}
