//! Tests complete stack files: each is translated, or rejected with a file, line, column and fix.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, io};
use weft_proto::wire;
use weft_stack::{Project, SourceFile, Sources, Stack};

/// The fake environment and filesystem.
const SOURCES: Sources<'static> = Sources { environment: &|_| None, read: &content };

/// Every referenced file contains the same variable.
#[expect(clippy::unnecessary_wraps, reason = "the type of a reader")]
fn content(_: &Path) -> io::Result<Vec<u8>> {
    Ok(b"STAND_IN=1\n".to_vec())
}

fn merged(files: &[SourceFile]) -> Result<(Project, Stack), String> {
    let project = Project::read(files, Path::new("/srv"), SOURCES, false)
        .map_err(|error| error.to_string())?;
    let stack = project.stack("demo", &[], SOURCES);
    Ok((project, stack.map_err(|error| error.to_string())?))
}

/// Reads the files as one stack, or returns their problems.
fn read(paths: &[&Path]) -> Result<Stack, String> {
    read_merged(paths).map(|(_, stack)| stack)
}

fn read_merged(paths: &[&Path]) -> Result<(Project, Stack), String> {
    let file = |path: &&Path| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let bytes = fs::read(path).map_err(|error| error.to_string())?;
        Ok(SourceFile { name: name.into_owned(), bytes })
    };
    let files: Result<Vec<SourceFile>, String> = paths.iter().map(file).collect();
    merged(&files?)
}

fn own(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/files").join(name)
}

#[test]
fn a_typical_stack_becomes_services_in_order() {
    let stack = read(&[&own("shop.yml")]).unwrap();
    let services = stack.services.iter().map(|service| service.spec.name.as_str());
    assert_eq!(services.collect::<Vec<_>>(), ["demo_api", "demo_web", "demo_db", "demo_agent"]);
    assert!(stack.hints.is_empty(), "{:?}", stack.hints);
    let api = stack.services[0].spec.task.as_ref().unwrap();
    assert_eq!(api.command, ["serve", "--price", "$5"]);
    assert_eq!(api.networks[1].aliases, ["api", "backend"]);
}

#[test]
fn a_second_file_overrides_the_first() {
    let (base, production) = (own("shop.yml"), own("shop-production.yml"));
    let stack = read(&[&base, &production]).unwrap();
    let web = &stack.services[1].spec;
    assert_eq!(web.replicated, Some(wire::ReplicatedMode { replicas: 5 }));
    assert_eq!(web.ports.len(), 1);
    let alone = read(&[&production]).unwrap_err();
    assert!(alone.contains("shop-production.yml:4:5: service web has no image"), "{alone}");
}

#[test]
fn a_compose_file_is_a_stack_file() {
    let stack = read(&[&own("compose.yml")]).unwrap();
    assert_eq!(stack.services.len(), 2);
    assert_eq!(stack.services[1].spec.ports[0].published, 80);
}

#[test]
fn all_errors_are_reported_together() {
    let problems = read(&[&own("broken.yml")]).unwrap_err();
    let lines: Vec<&str> = problems.lines().collect();
    for (line, remedy) in [
        ("broken.yml:4:5: ", "did you mean image?"),
        ("broken.yml:6:22: ", "11 published ports for 2"),
        ("broken.yml:7:16: ", "did you mean back-end?"),
        ("broken.yml:8:15: ", "did you mean db_password?"),
        ("broken.yml:9:18: ", "userns_mode"),
        ("broken.yml:10:24: ", "expected a whole number"),
    ] {
        let messages = |text: &&str| text.starts_with(line) && text.contains(remedy);
        assert!(lines.iter().any(messages), "{line}{remedy}\n{problems}");
    }
    assert_eq!(lines.len(), 6, "{problems}");
}

/// Files that are not a valid stack on their own, with the expected message.
const REFUSED: [(&str, &str); 2] =
    [("broken", "did you mean back-end?"), ("shop-production", "service web has no image")];

/// Returns the sample stack files of the repository.
fn all() -> BTreeMap<String, PathBuf> {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/files");
    fs::read_dir(dir)
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.path())
        .filter(|path| path.extension().is_some_and(|kind| kind == "yml"))
        .map(|path| {
            let name = path.file_stem().unwrap_or_default().to_string_lossy();
            (name.into_owned(), path)
        })
        .collect()
}

#[test]
fn every_sample_is_translated_or_rejected_with_a_fix() {
    for (name, path) in all() {
        let error = REFUSED.iter().find(|(error, _)| *error == name);
        match (read(&[&path]), error) {
            (Ok(stack), None) => assert!(!stack.services.is_empty(), "{name}"),
            (Err(problems), Some((_, text))) => assert!(problems.contains(text), "{problems}"),
            (Ok(_), Some(_)) => panic!("{name} has faults, and was translated"),
            (Err(problems), None) => panic!("{problems}"),
        }
    }
}

#[test]
fn the_merged_form_of_every_sample_is_the_same_stack() {
    let specs = |stack: &Stack| {
        let services = stack.services.iter().map(|service| service.spec.clone());
        let networks = stack.networks.iter().map(|network| network.spec.clone());
        (services.collect::<Vec<_>>(), networks.collect::<Vec<_>>())
    };
    for (name, path) in all() {
        let Ok((project, stack)) = read_merged(&[&path]) else {
            // Another test covers the invalid files.
            continue;
        };
        let printed = SourceFile { name, bytes: project.to_yaml().into_bytes() };
        let (_, again) = merged(&[printed]).unwrap();
        assert_eq!(specs(&again), specs(&stack), "{}", project.to_yaml());
    }
}
