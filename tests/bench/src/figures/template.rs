//! Fills the templates of the documents with results. Pure.
//!
//! | Placeholder | Becomes |
//! |---|---|
//! | `{{bench p1,p2 --rounds 7}}` | The command of a benchmark. These are what `make figures` runs |
//! | `{{machine}}`, `{{peers}}`, `{{commit}}` | What all results have in common |
//! | `{{head}}` | The head of a table of rows |
//! | `{{rows SELECTOR}}` | A row for each measurement that matches |
//! | `{{columns METRIC; DESCRIPTION; PEER, PEER}}` | The same, with a column for each peer |
//! | `{{value SELECTOR}}` | Weft's figure |
//! | `{{ratio SELECTOR}}` | "2.00× as fast as" or "6% more memory than" the peer's figure |
//! | `{{range SELECTOR}}` | The lowest and the highest ratio among those that match |
//! | `{{verdict SELECTOR}}` | "ahead of", "level with" or "behind" the peer |
//! | `{{tables}}`, `{{notes P5}}` | What benchmarks have formatted themselves |
//!
//! A selector is `METRIC; PART OF THE DESCRIPTION; START OF THE PEER'S NAME`, of which the last two
//! are optional. A `$` stands for the end of the description.

use super::setup::Setup;
use super::usage;
use crate::report::{Measurement, Report, number};
use crate::stats::Spread;
use anyhow::{Context, bail, ensure};

const HEAD: &str = "| ID | Measurement | Weft | Baseline | Ratio |\n|---|---|---|---|---|";

/// The results of all benchmarks of the page.
#[derive(Debug, Default)]
pub(super) struct Results {
    pub(super) setup: Setup,
    pub(super) commit: String,
    pub(super) report: Report,
}

/// Returns the arguments of each benchmark that a template names.
pub(super) fn benches(template: &str) -> Vec<&str> {
    template.split("{{bench ").skip(1).filter_map(|rest| Some(rest.split_once("}}")?.0)).collect()
}

/// Replaces the section that has the same heading as `section`.
pub(super) fn replace_section(document: &str, section: &str) -> anyhow::Result<String> {
    let heading = section.split_inclusive('\n').next().context("the section is empty")?;
    let (before, rest) = document.split_once(heading).with_context(|| format!("no {heading}"))?;
    let after = rest.find("\n## ").map_or("", |at| &rest[at..]);
    Ok(format!("{before}{section}{after}"))
}

impl Results {
    /// Returns the text, and the measurements of its `ratio` placeholders.
    pub(super) fn render(&self, template: &str) -> anyhow::Result<(String, Vec<Measurement>)> {
        let mut parts = template.split("{{");
        let (mut text, mut compared) = (parts.next().unwrap_or_default().to_owned(), Vec::new());
        for part in parts {
            let (placeholder, rest) = part.split_once("}}").context("a placeholder has no end")?;
            let filled = self.fill(placeholder, &mut compared);
            text.push_str(&filled.with_context(|| placeholder.to_owned())?);
            text.push_str(rest);
        }
        Ok((text, compared))
    }

    fn fill(&self, placeholder: &str, compared: &mut Vec<Measurement>) -> anyhow::Result<String> {
        let (name, argument) = placeholder.split_once(' ').unwrap_or((placeholder, ""));
        Ok(match name {
            "bench" => {
                let (only, args) = argument.split_once(' ').unwrap_or((argument, ""));
                format!("`make bench ONLY={only} ARGS=\"{args}\"`")
            }
            "machine" => self.setup.machine.clone(),
            "peers" => self.setup.peers.clone(),
            "commit" => self.commit.clone(),
            "head" => HEAD.to_owned(),
            "rows" => {
                let rows = self.select(argument)?.into_iter().map(row);
                rows.collect::<anyhow::Result<Vec<_>>>()?.join("\n")
            }
            "columns" => self.columns(argument)?,
            "range" => {
                let ratios = self.select(argument)?.into_iter().filter_map(Measurement::advantage);
                let medians: Vec<f64> = ratios.map(|ratio| ratio.median).collect();
                let all = Spread::of(&medians).context("it has no ratio")?;
                format!("{} to {}", number(all.min), number(all.max))
            }
            "value" => {
                let found = self.one(argument)?;
                median(&found.values, &found.unit)?
            }
            "ratio" => {
                let found = self.one(argument)?;
                compared.push(found.clone());
                let ratio = advantage(found)?;
                let words = if ratio.is_tie() {
                    "level with".to_owned()
                } else if let Some((difference, resource)) =
                    usage::difference(found).zip(usage::resource(found))
                {
                    format!("{difference} {resource} than")
                } else {
                    format!("{}× as fast as", number(ratio.median))
                };
                format!("{words} {}", baseline(found)?)
            }
            "verdict" => {
                let found = self.one(argument)?;
                let words = match advantage(found)? {
                    ratio if ratio.is_tie() => "level with",
                    ratio if ratio.median > 1.0 => "ahead of",
                    _ => "**behind**",
                };
                let name = found.peer.as_ref().map_or("", |peer| peer.name.as_str());
                format!("{words} {}", name.trim_end_matches(|c: char| !c.is_alphabetic()))
            }
            "tables" => self.report.tables.join("\n\n"),
            "notes" => {
                let is_about =
                    |note: &&String| note.split([' ', ':', ',']).next() == Some(argument);
                let notes = self.report.notes.iter().filter(is_about);
                notes.map(|note| format!("- {note}.")).collect::<Vec<_>>().join("\n")
            }
            _ => bail!("no such placeholder"),
        })
    }

    /// Weft has one column, so all peers must have been compared with the same run of it.
    fn columns(&self, argument: &str) -> anyhow::Result<String> {
        let (selector, peers) = argument.rsplit_once(';').context("it names no peers")?;
        let first = peers.split(',').next().unwrap_or_default();
        let mut rows = Vec::new();
        for found in self.select(&format!("{selector};{first}"))? {
            let mut cells = vec![row_start(found)?];
            for name in peers.split(',') {
                let other = self.one(&format!("{};{}$;{name}", found.metric, found.what))?;
                ensure!(row_start(other)? == cells[0], "the peers have separate runs: use rows");
                let peer = other.peer.as_ref().context("it has no baseline")?;
                cells.push(format!("{}<br>{}", median(&peer.values, &other.unit)?, ratio(other)?));
            }
            rows.push(format!("{} |", cells.join(" | ")));
        }
        Ok(rows.join("\n"))
    }

    fn select(&self, selector: &str) -> anyhow::Result<Vec<&Measurement>> {
        let mut parts = selector.split(';').map(str::trim);
        let [metric, what, peer] = [(); 3].map(|()| parts.next().unwrap_or_default());
        let matches = |one: &&Measurement| {
            let name = one.peer.as_ref().map_or("", |peer| peer.name.as_str());
            one.metric == metric
                && format!("{}$", one.what).contains(what)
                && name.starts_with(peer)
        };
        let found: Vec<&Measurement> = self.report.findings.iter().filter(matches).collect();
        ensure!(!found.is_empty(), "no such result: correct it, or run make figures ONLY={metric}");
        Ok(found)
    }

    /// A headline names its size, so that it is never the best of several.
    fn one(&self, selector: &str) -> anyhow::Result<&Measurement> {
        let found = self.select(selector)?;
        ensure!(found.len() == 1, "{} results match: name one of them", found.len());
        Ok(found[0])
    }
}

/// The cells up to Weft's figure.
fn row_start(found: &Measurement) -> anyhow::Result<String> {
    let mut what = found.what.clone();
    // A percentile keeps its small p.
    if let Some(first) = what.get_mut(..1)
        && !found.what.chars().nth(1).is_some_and(|second| second.is_ascii_digit())
    {
        first.make_ascii_uppercase();
    }
    Ok(format!("| {} | {what} | {}", found.metric, median(&found.values, &found.unit)?))
}

fn row(found: &Measurement) -> anyhow::Result<String> {
    let start = row_start(found)?;
    if found.peer.is_some() {
        return Ok(format!("{start} | {} | {} |", baseline(found)?, ratio(found)?));
    }
    let spread = Spread::of(&found.values).filter(|spread| spread.count > 1);
    let range = spread.map(|spread| format!(" ({})", quartiles(&spread))).unwrap_or_default();
    Ok(format!("{start}{range} | | |"))
}

fn median(values: &[f64], unit: &str) -> anyhow::Result<String> {
    let value = Spread::of(values).context("it was not measured")?.median;
    Ok(match unit {
        "" => format!("{value:.0}"),
        "/s" => format!("{}/s", number(value)),
        "us" => format!("{} µs", number(value)),
        _ => format!("{} {unit}", number(value)),
    })
}

fn baseline(found: &Measurement) -> anyhow::Result<String> {
    let peer = found.peer.as_ref().context("it has no baseline")?;
    Ok(format!("{}: {}", peer.name, median(&peer.values, &found.unit)?))
}

fn advantage(found: &Measurement) -> anyhow::Result<Spread> {
    found.advantage().context("it has no ratio")
}

fn ratio(found: &Measurement) -> anyhow::Result<String> {
    let ratio = advantage(found)?;
    Ok(if ratio.count == 1 {
        format!("{} (one round)", number(ratio.median))
    } else if ratio.is_tie() {
        format!("tie ({})", quartiles(&ratio))
    } else {
        format!("{} ({})", number(ratio.median), quartiles(&ratio))
    })
}

fn quartiles(spread: &Spread) -> String {
    format!("{} to {}", number(spread.q1), number(spread.q3))
}
