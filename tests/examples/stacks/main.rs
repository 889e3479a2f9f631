//! Deploys stack files on a real cluster, one at a time, and reports the result of each: `make
//! stacks DEPLOY=1`.
//!
//! External dependencies of the files are stubbed: images, variables, secrets, networks, node
//! labels and volume drivers.
#![forbid(unsafe_code)]

mod cluster;
mod node_paths;
mod prepare;
mod stub_server;

use cluster::Stacks;
use prepare::PreparedStack;
use std::path::PathBuf;
use std::process::ExitCode;

fn main() -> ExitCode {
    if let Some(ports) = stub_server::ports() {
        return stub_server::serve(&ports);
    }
    match run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("stacks: {error:#}");
            ExitCode::FAILURE
        }
    }
}

/// Deploys the given files, and those in the given directories. Comma-separated files form one
/// stack.
fn run() -> anyhow::Result<()> {
    let mut stacks: Vec<Vec<PathBuf>> = Vec::new();
    for word in std::env::args().skip(1) {
        let path = PathBuf::from(&word);
        if path.is_dir() {
            stacks.extend(prepare::files_of(&path)?.into_iter().map(|file| vec![file]))
        } else {
            stacks.push(word.split(',').map(PathBuf::from).collect())
        }
    }
    anyhow::ensure!(!stacks.is_empty(), "no stack files: specify files or a directory");
    let copies = tempfile::tempdir()?;
    let prepared: anyhow::Result<Vec<PreparedStack>> = (0..)
        .zip(&stacks)
        .map(|(number, files)| {
            PreparedStack::prepare(files, &copies.path().join(format!("{number}")))
        })
        .collect();
    let prepared = prepared?;
    node_paths::isolate()?;
    let cluster = Stacks::start()?;
    cluster.build_images(&prepared)?;
    let mut running = 0;
    for stack in &prepared {
        let result = cluster.deploy(stack)?;
        running += usize::from(result.is_ok());
        let (word, text) = match result {
            Ok(text) => ("runs", text),
            Err(text) => ("refused", text),
        };
        // Reports show the files' names, not the paths of their copies.
        let dir = stack.files[0].with_file_name("").display().to_string();
        let text = text.trim().replace(&dir, "").replace('\n', "\n    ");
        println!("{:<28} {word:<8} {text}", stack.name);
    }
    println!("{running} of {} stacks run", prepared.len());
    cluster.down()
}
