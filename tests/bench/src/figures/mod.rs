//! Runs the benchmarks that the page of figures names, and writes the page, the README's headline
//! figures and their plot. `make figures` calls it at the root of the checkout.

mod plot;
mod setup;
mod template;
#[cfg(test)]
mod tests;
mod usage;

use crate::options::{Metric, Options};
use crate::report::Report;
use anyhow::{Context, ensure};
use clap::Parser;
use setup::Setup;
use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Instant;

/// The templates are read at run time, so that other words or sizes need no other build.
const PAGE_TEMPLATE: &str = "tests/bench/performance.md.in";
const HEADLINES_TEMPLATE: &str = "tests/bench/headlines.md.in";
const PAGE: &str = "docs/reference/performance.md";
const PLOT: &str = "docs/images/figures.svg";
const README: &str = "README.md";

/// Measures what is missing, or what is selected. Writes the documents once nothing is missing.
pub(crate) fn make(options: &Options, commit: &str) -> anyhow::Result<()> {
    let page = read(PAGE_TEMPLATE)?;
    let benches = template::benches(&page);
    let metrics: Vec<Vec<Metric>> =
        benches.iter().copied().map(metrics_of).collect::<Result<_, _>>()?;
    for metric in &options.only {
        ensure!(metrics.concat().contains(metric), "{metric:?} is not on the page: use make bench");
    }
    let setup = Setup::find(options)?;
    let dir = options.out.join(setup.key());
    fs::create_dir_all(&dir).with_context(|| format!("create {}", dir.display()))?;
    // The first one stays: writing the page changes the checkout, but not the binary.
    let first_commit = dir.join("commit");
    if !first_commit.exists() {
        fs::write(&first_commit, commit)?;
    }

    let (mut all, mut missing, mut failed) = (Report::default(), Vec::new(), Vec::new());
    for (bench, metrics) in benches.into_iter().zip(metrics) {
        let kept = dir.join(bench.replace(' ', "_"));
        if is_due(&options.only, &metrics, kept.exists())
            && let Err(error) = measure(options, &setup, bench, &kept)
        {
            failed.push(format!("{bench}: {error:#}"));
        }
        if kept.exists() {
            let report: Report = serde_json::from_str(&read(kept.join("results.json"))?)
                .with_context(|| format!("read the results in {}", kept.display()))?;
            all.findings.extend(report.findings);
            all.tables.extend(report.tables);
            all.notes.extend(report.notes);
        } else {
            missing.push(bench);
        }
    }
    println!("The results are in {}.", dir.display());
    ensure!(
        failed.is_empty(),
        "the page stays as it is, since these failed:\n{}",
        failed.join("\n")
    );
    if !missing.is_empty() {
        println!("The page stays as it is until make figures has run:\n{}", missing.join("\n"));
        return Ok(());
    }
    write(&page, &template::Results { setup, commit: read(first_commit)?, report: all })
}

fn metrics_of(bench: &str) -> anyhow::Result<Vec<Metric>> {
    let args = ["weft-bench"].into_iter().chain(bench.split_whitespace());
    Ok(Options::try_parse_from(args).with_context(|| format!("{PAGE_TEMPLATE}: {bench}"))?.only)
}

fn is_due(only: &[Metric], metrics: &[Metric], is_kept: bool) -> bool {
    if only.is_empty() { !is_kept } else { metrics.iter().any(|metric| only.contains(metric)) }
}

/// Runs a benchmark in a process of its own. Only the results of a whole run get the name `kept`.
fn measure(options: &Options, setup: &Setup, bench: &str, kept: &Path) -> anyhow::Result<()> {
    println!("Measuring {bench}");
    let (unfinished, start) = (kept.with_file_name("unfinished"), Instant::now());
    let status = Command::new(std::env::current_exe()?)
        .args(bench.split_whitespace())
        .arg("--disk")
        .arg(&options.disk)
        .arg("--out")
        .arg(&unfinished)
        .stdout(Stdio::null())
        .status()?;
    ensure!(status.success(), "{status}");
    ensure!(Setup::find(options)? == *setup, "weft or a peer was replaced meanwhile");
    println!("That took {} s", start.elapsed().as_secs());
    if kept.exists() {
        fs::remove_dir_all(kept)?;
    }
    Ok(fs::rename(unfinished, kept)?)
}

/// Renders all documents before it writes the first.
fn write(page: &str, results: &template::Results) -> anyhow::Result<()> {
    let (page, _) = results.render(page).context(PAGE_TEMPLATE)?;
    let (headlines, compared) =
        results.render(&read(HEADLINES_TEMPLATE)?).context(HEADLINES_TEMPLATE)?;
    let readme = template::replace_section(&read(README)?, &headlines).context(README)?;
    for (path, text) in [(PLOT, plot::svg(&compared)), (PAGE, page), (README, readme)] {
        fs::write(path, text).with_context(|| format!("write {path}"))?;
        println!("Wrote {path}");
    }
    Ok(())
}

fn read(path: impl AsRef<Path>) -> anyhow::Result<String> {
    let path = path.as_ref();
    fs::read_to_string(path).with_context(|| format!("read {}", path.display()))
}
