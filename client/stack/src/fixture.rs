//! Test helpers that build trees and stacks.

use crate::report::Report;
use crate::variables::Variables;
use crate::yaml::Node;
use crate::{Project, SourceFile, Sources, Stack, yaml};
use std::io;
use std::path::Path;
use weft_proto::wire;

/// Parses YAML from file `f`.
pub(crate) fn tree(text: &str) -> Node {
    let report = Report::default();
    let none = |_: &str| None;
    let variables = Variables::new(&none, true);
    let node = yaml::parse(&"f".into(), text, &variables, &report);
    report.finish(node).unwrap().0.unwrap()
}

/// Fake environment variables.
pub(crate) fn environment(name: &str) -> Option<String> {
    let value = match name {
        "HOME" => "/root",
        "TOKEN" => "t0ken",
        _ => return None,
    };
    Some(value.to_owned())
}

/// Fake filesystem.
pub(crate) fn files(path: &Path) -> io::Result<Vec<u8>> {
    let text: &[u8] = match path.to_str() {
        Some("/srv/.env") => b"FROM_FILE=yes\nTOKEN=not this one\n",
        Some("/srv/a.env") => b"A=file\nB=\"two words\"\nTOKEN\n",
        Some("/srv/chain.env") => b"HOST=db\nURL=http://$HOST/${TOKEN}\nHOME=here\nWHERE=$HOME\n",
        Some("/srv/last.env") => b"AGAIN=\"$URL\"\nRAW='$URL'\n",
        Some("/srv/pw.txt") => b"secret",
        Some("seccomp.json") => b"{ \"defaultAction\": \"SCMP_ACT_LOG\" }",
        Some("/srv/empty") => b"",
        _ => return Err(io::ErrorKind::NotFound.into()),
    };
    Ok(text.to_vec())
}

/// Sources backed by [`environment`] and [`files`].
pub(crate) const SOURCES: Sources<'static> = Sources { environment: &environment, read: &files };

/// Reads files as `1.yml`, `2.yml`, ... in the directory `/srv`.
pub(crate) fn project(texts: &[&str]) -> Result<Project, String> {
    let files: Vec<SourceFile> = texts
        .iter()
        .enumerate()
        .map(|(index, text)| SourceFile {
            name: format!("{}.yml", index + 1),
            bytes: text.as_bytes().to_vec(),
        })
        .collect();
    Project::read(&files, Path::new("/srv"), SOURCES, false).map_err(|error| error.to_string())
}

/// Parses one file as stack `shop`.
pub(crate) fn stack(text: &str) -> Result<Stack, String> {
    project(&[text])?.stack("shop", &[], SOURCES).map_err(|error| error.to_string())
}

/// Parses a stack with a single service, given its keys other than `image`.
pub(crate) fn service(keys: &str) -> Result<(wire::ServiceSpec, Vec<String>), String> {
    let keys: String = keys.lines().map(|line| format!("    {line}\n")).collect();
    let mut stack = stack(&format!("services:\n  web:\n    image: nginx\n{keys}"))?;
    Ok((stack.services.remove(0).spec, [stack.hints, stack.migration_hints].concat()))
}

/// Reads the task of a service.
pub(crate) fn task(keys: &str) -> wire::TaskSpec {
    service(keys).unwrap().0.task.unwrap()
}
