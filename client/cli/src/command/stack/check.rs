//! `weft stack config --check`: reports which of several stack files can be deployed.

use crate::command::stack::files::FileArgs;
use crate::command::stack::kept_labels::KeptLabels;
use crate::command::stack::{binds, defaults, files, offline};
use crate::fetch::Deployed;
use crate::output;
use crate::output::Format;
use crate::render::stack;
use crate::render::stack::CheckRow;
use anyhow::{Context as _, bail};
use std::path::{Path, PathBuf};
use weft_deploy::offline::Check;
use weft_stack::Problems;

/// File extensions of stack files.
const EXTENSIONS: [&str; 2] = ["yml", "yaml"];

/// Prints a row for each file, and for each YAML file in a directory. Without `paths`, the only row
/// is for the files that a deployment would merge.
///
/// # Errors
/// At least one file cannot be deployed.
pub(super) fn run(
    selected: &FileArgs,
    paths: &[PathBuf],
    format: Format,
    managers: Check,
) -> anyhow::Result<()> {
    let mut rows = Vec::new();
    if paths.is_empty() {
        rows.push(row(selected, managers));
    } else if !selected.is_default() {
        bail!(
            "-c and --env-file cannot be used with paths after --check, nor can secret variables: \
             leave out those paths"
        );
    }
    for path in paths {
        let files = if path.is_dir() { files_of(path)? } else { vec![path.clone()] };
        rows.extend(files.iter().map(|file| row(&FileArgs::of(file), managers)));
    }
    match format {
        Format::Table => {
            print_details(&rows);
            output::text(&stack::check_table(&rows))?;
        }
        Format::Json => output::json(&rows)?,
    }
    match rows.iter().filter(|row| !row.problems.is_empty()).count() {
        0 => Ok(()),
        error => bail!("{error} of {} files cannot be deployed", rows.len()),
    }
}

/// Prints what the table only counts.
fn print_details(rows: &[CheckRow]) {
    for row in rows {
        let mut details = row.hints.clone();
        if row.problems.len() > 1 {
            details.extend_from_slice(&row.problems);
        }
        // Not every hint names its file.
        if rows.len() > 1 && !details.is_empty() {
            eprintln!("weft: in {}:", row.file);
        }
        files::print_hints(&details);
    }
}

fn files_of(dir: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let unreadable = || format!("cannot read directory {}", dir.display());
    let mut files = Vec::new();
    for entry in std::fs::read_dir(dir).with_context(unreadable)? {
        let path = entry.with_context(unreadable)?.path();
        let extension = path.extension().and_then(|extension| extension.to_str());
        if path.is_file() && extension.is_some_and(|extension| EXTENSIONS.contains(&extension)) {
            files.push(path);
        }
    }
    if files.is_empty() {
        bail!("there is no .yml or .yaml file in {}", dir.display());
    }
    files.sort();
    Ok(files)
}

/// Checks the files of one stack.
fn row(selected: &FileArgs, managers: Check) -> CheckRow {
    let mut row = CheckRow { file: selected.describe(), ..CheckRow::default() };
    let read = selected.read(false).and_then(|project| {
        row.hints.extend(project.hints.iter().cloned());
        let every = ["*".to_owned()];
        let mut stack = project.stack(files::ANY_STACK, &every, files::SOURCES)?;
        row.hints.append(&mut stack.hints);
        // As a deployment to a new cluster does.
        let kept = KeptLabels { deployed: &Deployed::default(), stack: files::ANY_STACK };
        row.hints.extend(defaults::apply(&mut stack, kept)?);
        row.hints.extend(binds::check(&mut stack, kept)?);
        Ok(stack)
    });
    match read {
        Ok(stack) => {
            row.services = stack.services.len();
            row.networks = stack.networks.len();
            row.files = stack.files.len();
            let findings = offline::check(&stack, managers);
            row.problems = findings.problems;
            row.hints.extend(findings.hints);
        }
        Err(error) => match error.downcast::<Problems>() {
            Ok(problems) => row.problems = problems.0.iter().map(ToString::to_string).collect(),
            Err(error) => row.problems = vec![format!("{error:#}")],
        },
    }
    row
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The rules of managers are tested with the binary, which has them.
    const NO_RULES: Check = |_| Vec::new();

    fn row(path: &Path) -> CheckRow {
        super::row(&FileArgs::of(path), NO_RULES)
    }

    #[test]
    fn a_directory_that_services_share_gets_its_hint() {
        let dir = tempfile::tempdir().unwrap();
        let service = "{image: a, volumes: ['/srv/media:/m']}";
        let file = dir.path().join("a.yml");
        std::fs::write(&file, format!("services: {{a: {service}, b: {service}}}")).unwrap();
        assert!(row(&file).hints.iter().any(|it| it.contains("its own /srv/media")));
    }

    #[test]
    fn an_unreadable_kept_label_is_a_problem() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("a.yml");
        let service = "{image: a, deploy: {labels: [weft.default-restart=never]}}";
        std::fs::write(&file, format!("services: {{a: {service}}}")).unwrap();
        let problems = row(&file).problems;
        assert!(problems[0].contains("a.yml:1:") && problems[0].contains("never"), "{problems:?}");
    }

    #[test]
    fn a_directory_has_a_row_for_each_of_its_files() {
        let dir = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| std::fs::write(dir.path().join(name), text).unwrap();
        write("b.yml", "services: {web: {image: a, volumes: ['./x:/x:ro']}}");
        write("a.yaml", "services: {web: {imgae: a}}");
        write("notes.txt", "none");
        let files = files_of(dir.path()).unwrap();
        let rows: Vec<CheckRow> = files.iter().map(|file| row(file)).collect();
        assert_eq!(rows.len(), 2);
        assert_eq!(rows[0].problems.len(), 2, "{rows:?}");
        assert_eq!((rows[1].services, rows[1].hints.len()), (1, 1), "{rows:?}");
        assert!(
            run(&FileArgs::default(), &[dir.path().join("b.yml")], Format::Table, NO_RULES).is_ok()
        );
        let error = run(&FileArgs::default(), &[dir.path().to_owned()], Format::Json, NO_RULES)
            .unwrap_err();
        assert!(error.to_string().starts_with("1 of 2 files"), "{error}");
        std::fs::File::create(dir.path().join("x")).unwrap().set_len(513 << 20).unwrap();
        let large = row(&dir.path().join("b.yml"));
        assert!(large.problems[0].contains("./x has more than 512 MiB"), "{large:?}");
        let gone = row(&dir.path().join("gone.yml"));
        assert!(gone.problems[0].contains("cannot read stack file"), "{gone:?}");
        std::fs::create_dir(dir.path().join("empty")).unwrap();
        assert!(files_of(&dir.path().join("empty")).is_err());
    }
}
