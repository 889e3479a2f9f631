//! Finds the external dependencies of stack files, and generates stubs for the missing ones.

use anyhow::Context;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{fs, io};
use weft_stack::{Project, SourceFile, Sources, Stack};

/// Name of every stack. Labels in some files refer to secrets by this prefix.
pub(crate) const STACK: &str = "demo";

/// A stack with all of its dependencies in place.
pub(crate) struct PreparedStack {
    /// Names of its files, for display.
    pub(crate) name: String,
    /// Copies of its files, next to the files that they refer to.
    pub(crate) files: Vec<PathBuf>,
    /// Values for variables that the files require and that are not set.
    pub(crate) variables: BTreeMap<String, String>,
    /// The parsed stack; `None` if the files are rejected.
    pub(crate) stack: Option<Stack>,
}

/// Lists the stack files in a directory.
pub(crate) fn files_of(dir: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let entries: io::Result<Vec<_>> = fs::read_dir(dir)?.collect();
    let mut paths: Vec<PathBuf> = entries?.iter().map(fs::DirEntry::path).collect();
    paths.retain(|path| path.extension().is_some_and(|end| end == "yml" || end == "yaml"));
    paths.sort();
    Ok(paths)
}

impl PreparedStack {
    /// Copies the files of a stack into an empty directory, with all files that they refer to.
    pub(crate) fn prepare(paths: &[PathBuf], to: &Path) -> anyhow::Result<PreparedStack> {
        fs::create_dir_all(to)?;
        let first = paths.first().context("a stack without files")?;
        let from = fs::canonicalize(first)?;
        let from = from.parent().context("a file without a parent directory")?;
        let mut files = Vec::new();
        let mut sources = Vec::new();
        let mut variables = BTreeMap::new();
        let set = fs::read_to_string(from.join(".env")).unwrap_or_default();
        for path in paths {
            let bytes = fs::read(path).with_context(|| path.display().to_string())?;
            let name = path.file_name().unwrap_or_default();
            files.push(to.join(name));
            fs::write(to.join(name), &bytes)?;
            let text = String::from_utf8_lossy(&bytes).into_owned();
            let required_variables = required_variables(&text)
                .into_iter()
                .filter(|name| environment(name).is_none() && !set.contains(&format!("{name}=")));
            variables.extend(required_variables.map(|name| (name.to_owned(), value(name))));
            sources.push(SourceFile { name: name.to_string_lossy().into_owned(), bytes });
        }
        let lines = variables.iter().map(|(name, value)| format!("{name}={value}\n"));
        let env = set + "\n" + &lines.collect::<String>();
        let read = |path: &Path| {
            let Ok(inside) = path.strip_prefix(from) else {
                return fs::read(path);
            };
            let bytes = match fs::read(path) {
                _ if path.ends_with(".env") => env.clone().into_bytes(),
                Err(error) if error.kind() == io::ErrorKind::NotFound => stub_content(path, &env)?,
                read => read?,
            };
            let copy = to.join(inside);
            fs::create_dir_all(copy.parent().unwrap_or(to))?;
            fs::write(copy, &bytes)?;
            Ok(bytes)
        };
        let reader = Sources { environment: &environment, read: &read };
        let project = Project::read(&sources, from, reader, false);
        let stack = project.and_then(|project| project.stack(STACK, &[], reader)).ok();
        replace_volume_drivers(&files, stack.as_ref())?;
        let names = sources.iter().map(|source| source.name.as_str());
        Ok(PreparedStack { name: names.collect::<Vec<_>>().join(" "), files, variables, stack })
    }
}

/// Replaces volume plugins, which are not installed here, with the `local` driver.
fn replace_volume_drivers(files: &[PathBuf], stack: Option<&Stack>) -> anyhow::Result<()> {
    let plugins: BTreeSet<&str> = stack
        .iter()
        .flat_map(|stack| &stack.services)
        .filter_map(|service| service.spec.task.as_ref())
        .flat_map(|task| &task.mounts)
        .map(|mount| mount.driver.as_str())
        .filter(|name| !["", "local"].contains(name))
        .collect();
    for (plugin, file) in plugins.iter().flat_map(|name| files.iter().map(move |file| (name, file)))
    {
        let text = fs::read_to_string(file)?;
        fs::write(file, text.replace(&format!("driver: {plugin}"), "driver: local"))?;
    }
    Ok(())
}

#[expect(clippy::disallowed_methods, reason = "stack files may use all variables")]
fn environment(name: &str) -> Option<String> {
    std::env::var(name).ok()
}

/// Returns the variables that are used without a default.
fn required_variables(text: &str) -> Vec<&str> {
    let name = |at: usize| {
        let rest = &text[at + 1..];
        // `$$` is an escaped dollar sign.
        if text[..at].ends_with('$') || rest.starts_with('$') {
            return None;
        }
        let name = rest.strip_prefix('{').unwrap_or(rest);
        let end = name.find(|c: char| c != '_' && !c.is_ascii_alphanumeric());
        let (name, after) = name.split_at(end.unwrap_or(name.len()));
        let has_default = rest.starts_with('{')
            && after.strip_prefix(':').unwrap_or(after).starts_with(['-', '+']);
        (!has_default && !name.is_empty()).then_some(name)
    };
    text.match_indices('$').filter_map(|(at, _)| name(at)).collect()
}

/// Returns a value that is valid as a host name, a network name and an argument.
fn value(variable: &str) -> String {
    variable.to_lowercase().replace('_', "-") + ".example"
}

/// Generates the content of a missing file: a certificate with its key, variables, or a single
/// word.
fn stub_content(path: &Path, env: &str) -> io::Result<Vec<u8>> {
    let end = path.extension().unwrap_or_default().to_string_lossy();
    match &*end {
        "env" => Ok(env.as_bytes().to_vec()),
        "cert" | "crt" | "key" | "pem" => certificate(),
        _ => Ok(b"made up\n".to_vec()),
    }
}

fn certificate() -> io::Result<Vec<u8>> {
    let args = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 30 -subj /CN=demo \
                 -addext subjectAltName=DNS:app.example.org -keyout - -out -";
    let created = Command::new("openssl").args(args.split(' ')).output()?;
    Ok(created.stdout)
}
