//! Says what tasks use, and what is newer, from the listings of managers. The command line and the
//! console both show this. Pure.

use crate::terminal_text::command_line;
use serde::Serialize;
use weft_proto::wire;

/// Length of `sha256:` and the 12 digits by which people tell images apart.
const SHORT_DIGEST: usize = 19;

/// What the running tasks of a service use. The keys of its JSON are stable.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct InUse {
    /// That of the spec.
    #[serde(skip)]
    current: Program,
    /// What running tasks have instead.
    earlier_programs: Vec<Program>,
    /// The secrets and configs of which it uses another version than the newest.
    earlier_versions: Vec<EarlierVersions>,
}

/// An image and a command.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Program {
    /// As written; empty for a host process.
    pub image: String,
    /// Empty if each node resolves the name on its own.
    pub digest: String,
    /// Nodes pull the image from the managers.
    #[serde(skip)]
    pub stored: bool,
    command: Vec<String>,
    /// Number of tasks that run it.
    tasks: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
struct EarlierVersions {
    kind: &'static str,
    name: String,
    versions: Vec<u64>,
    newest: u64,
}

impl InUse {
    /// Reads it from a listing.
    pub fn of(listing: &wire::ServiceListing) -> Self {
        let listed = listing.in_use.clone().unwrap_or_default();
        let earlier_tasks: u32 = listed.earlier_programs.iter().map(|it| it.tasks).sum();
        let spec = listing.service.as_ref().and_then(|service| service.spec.as_ref());
        let task = spec.and_then(|spec| spec.task.as_ref());
        let earlier = listed.earlier_programs.iter();
        InUse {
            current: program(task, listing.running.saturating_sub(earlier_tasks)),
            earlier_programs: earlier.map(|it| program(it.spec.as_ref(), it.tasks)).collect(),
            earlier_versions: listed.earlier_versions.into_iter().map(earlier_versions).collect(),
        }
    }

    /// Checks whether a task runs another image or command than the spec has.
    pub fn runs_earlier_program(&self) -> bool {
        !self.earlier_programs.is_empty()
    }

    /// Returns what tasks run; if none runs, what they start with.
    pub fn programs(&self) -> impl Iterator<Item = &Program> {
        self.all().filter(move |program| program.tasks > 0 || !self.runs_earlier_program())
    }

    /// Names those programs: `py:2, py:1`.
    pub fn names(&self) -> String {
        self.programs().map(|program| self.name(program)).collect::<Vec<_>>().join(", ")
    }

    /// Says how many tasks run what, unless all run what the spec has.
    pub fn program_note(&self) -> Option<String> {
        if !self.runs_earlier_program() {
            return None;
        }
        let current = self.name(&self.current);
        let part = |program: &Program| {
            let name = self.name(program);
            // Viewers get no arguments, so two commands may look alike.
            let difference = if name == current { " with other arguments" } else { "" };
            format!("{} {name}{difference}", tasks_run(program.tasks))
        };
        let earlier = self.earlier_programs.iter().map(part).collect::<Vec<_>>().join("; ");
        let run = tasks_run(self.current.tasks);
        Some(format!("{earlier}; {run} {current}, which the spec names"))
    }

    /// Names each secret and config that has a newer version: `config motd: version 2 (3 is newer)`.
    pub fn version_notes(&self) -> Vec<String> {
        let note = |EarlierVersions { kind, name, versions, newest }: &EarlierVersions| {
            format!("{kind} {name}: version {}", numbers(versions, *newest))
        };
        self.earlier_versions.iter().map(note).collect()
    }

    fn all(&self) -> impl Iterator<Item = &Program> {
        std::iter::once(&self.current).chain(&self.earlier_programs)
    }

    /// Names a program by its image, and by as much more as tells it from the others.
    fn name(&self, program: &Program) -> String {
        let Program { image, digest, command, .. } = program;
        if image.is_empty() {
            return command_line(command);
        }
        let namesakes = || self.all().filter(|other| other.image == *image);
        let mut name = image.clone();
        if !digest.is_empty() && namesakes().any(|other| other.digest != *digest) {
            name.push('@');
            name.extend(digest.chars().take(SHORT_DIGEST));
        }
        if !command.is_empty() && namesakes().any(|other| other.command != *command) {
            name.push(' ');
            name.push_str(&command_line(command));
        }
        name
    }
}

fn program(spec: Option<&wire::TaskSpec>, tasks: u32) -> Program {
    let image = spec.and_then(|spec| spec.image.as_ref());
    Program {
        image: image.map(|image| image.reference.clone()).unwrap_or_default(),
        digest: image.map(|image| image.digest.clone()).unwrap_or_default(),
        stored: image.is_some_and(|image| !image.stored_id.is_empty()),
        command: spec.map(|spec| spec.command.clone()).unwrap_or_default(),
        tasks,
    }
}

fn earlier_versions(listed: wire::EarlierVersions) -> EarlierVersions {
    let kind = match listed.kind() {
        wire::MaterialKind::Config => "config",
        wire::MaterialKind::Secret | wire::MaterialKind::Unspecified => "secret",
    };
    EarlierVersions { kind, name: listed.name, versions: listed.versions, newest: listed.newest }
}

fn tasks_run(tasks: u32) -> String {
    match tasks {
        0 => "no task runs".to_owned(),
        1 => "1 task runs".to_owned(),
        _ => format!("{tasks} tasks run"),
    }
}

/// Formats the versions in use: `3`, `2, 3` or `2 (3 is newer)`.
fn numbers(in_use: &[u64], newest: u64) -> String {
    let listed = in_use.iter().map(u64::to_string).collect::<Vec<_>>().join(", ");
    match in_use.last() {
        None => newest.to_string(),
        Some(last) if *last < newest => format!("{listed} ({newest} is newer)"),
        Some(_) => listed,
    }
}

/// The versions of a secret or config, with the services that use them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Versions {
    /// The version that was stored last.
    pub newest: u64,
    /// Ascending.
    pub in_use: Vec<wire::VersionInUse>,
}

impl Versions {
    /// Reads them from a listing.
    pub fn of(listing: &wire::MaterialListing) -> Self {
        let stored = listing.material.iter().flat_map(|material| &material.versions);
        let newest = stored.map(|version| version.number).max().unwrap_or_default();
        Versions { newest, in_use: listing.in_use.clone() }
    }

    /// Formats the versions in use, and names a newer one: `2 (3 is newer)`.
    pub fn summary(&self) -> String {
        let in_use: Vec<u64> = self.in_use.iter().map(|used| used.version).collect();
        numbers(&in_use, self.newest)
    }

    /// Checks whether a service uses another version than the newest.
    pub fn has_earlier(&self) -> bool {
        self.in_use.iter().any(|used| used.version != self.newest)
    }

    /// Lists the versions whose data matters, each with a heading: first those in use, from the latest
    /// one, and then the newest if no service uses it.
    pub fn headings(&self) -> Vec<(u64, String)> {
        let newest = self.newest;
        let heading = |used: &wire::VersionInUse| {
            let wire::VersionInUse { version, services } = used;
            (*version, format!("Version {version}, used by {}", services.join(", ")))
        };
        let mut headings: Vec<(u64, String)> = self.in_use.iter().rev().map(heading).collect();
        if self.in_use.iter().all(|used| used.version != newest) {
            headings.push((newest, format!("Version {newest}, the newest, used by no service")));
        }
        headings
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn task(reference: &str) -> wire::TaskSpec {
        let image = wire::Image { reference: reference.to_owned(), ..Default::default() };
        wire::TaskSpec { image: Some(image), ..Default::default() }
    }

    fn earlier(reference: &str, tasks: u32) -> wire::EarlierProgram {
        wire::EarlierProgram { spec: Some(task(reference)), tasks }
    }

    /// A service with three running tasks, whose spec names this image.
    fn service(reference: &str, earlier_programs: Vec<wire::EarlierProgram>) -> InUse {
        let spec = wire::ServiceSpec { task: Some(task(reference)), ..Default::default() };
        InUse::of(&wire::ServiceListing {
            service: Some(wire::Service { spec: Some(spec), ..Default::default() }),
            running: 3,
            in_use: Some(wire::ServiceInUse { earlier_programs, earlier_versions: Vec::new() }),
            ..Default::default()
        })
    }

    fn versions(in_use: &[u64]) -> Versions {
        let used =
            |&version: &u64| wire::VersionInUse { version, services: vec!["web".to_owned()] };
        Versions { newest: 3, in_use: in_use.iter().map(used).collect() }
    }

    #[test]
    fn an_image_that_no_task_runs_is_not_among_the_programs() {
        let stuck = service("py:nope", vec![earlier("py:1", 3)]);
        assert_eq!(stuck.names(), "py:1");
        let note = "3 tasks run py:1; no task runs py:nope, which the spec names";
        assert_eq!(stuck.program_note().unwrap(), note);
        assert_eq!(service("py:2", vec![earlier("py:1", 2)]).names(), "py:2, py:1");
        let done = service("py:2", Vec::new());
        assert_eq!((done.names(), done.program_note()), ("py:2".to_owned(), None));
    }

    #[test]
    fn programs_with_one_image_name_are_told_apart_by_digest_or_command() {
        let beside = |change: fn(&mut wire::TaskSpec)| {
            let mut old = earlier("py:1", 1);
            change(old.spec.as_mut().unwrap());
            service("py:1", vec![old])
        };
        let moved = beside(|spec| {
            spec.image.as_mut().unwrap().digest = format!("sha256:{}", "a".repeat(64));
        });
        assert_eq!(moved.names(), "py:1, py:1@sha256:aaaaaaaaaaaa");
        assert_eq!(
            beside(|spec| spec.command.push("serve".to_owned())).names(),
            "py:1, py:1 serve"
        );
        let alike = beside(|_| {}).program_note().unwrap();
        assert!(alike.starts_with("1 task runs py:1 with other arguments; 2 tasks run"), "{alike}");
    }

    #[test]
    fn a_summary_names_the_versions_in_use_and_a_newer_one() {
        assert_eq!(versions(&[]).summary(), "3");
        assert_eq!(versions(&[3]).summary(), "3");
        assert_eq!(versions(&[2, 3]).summary(), "2, 3");
        assert_eq!(versions(&[1, 2]).summary(), "1, 2 (3 is newer)");
    }

    #[test]
    fn the_version_in_use_comes_before_a_newer_one() {
        let order = |in_use: &[u64]| -> Vec<u64> {
            versions(in_use).headings().into_iter().map(|(version, _)| version).collect()
        };
        assert_eq!(order(&[1, 2]), [2, 1, 3]);
        assert_eq!(order(&[2, 3]), [3, 2]);
        assert_eq!(order(&[]), [3]);
    }
}
