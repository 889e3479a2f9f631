use crate::{Project, SourceFile, Sources, Stack};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::io;
use std::path::Path;

/// Fake filesystem rooted at `/srv`.
struct Disk(BTreeMap<String, String>);

impl Disk {
    fn of(files: &[(&str, &str)]) -> Disk {
        let files = files.iter();
        Disk(files.map(|(name, text)| ((*name).to_owned(), (*text).to_owned())).collect())
    }

    /// Reads a project whose first file is specified as `app/compose.yml`.
    fn project(&self) -> Result<Project, String> {
        let read = |path: &Path| self.read(path);
        let environment = |name: &str| (name == "GIVEN").then(|| "given".to_owned());
        let sources = Sources { environment: &environment, read: &read };
        let first = SourceFile {
            name: "app/compose.yml".to_owned(),
            bytes: self.0["app/compose.yml"].clone().into_bytes(),
        };
        Project::read(&[first], Path::new("/srv/app"), sources, false)
            .map_err(|error| error.to_string())
    }

    fn stack(&self) -> Result<Stack, String> {
        let read = |path: &Path| self.read(path);
        let sources = Sources { environment: &|_| None, read: &read };
        self.project()?.stack("shop", &[], sources).map_err(|error| error.to_string())
    }

    fn json(&self) -> Value {
        self.project().unwrap().to_json()
    }

    fn refusal(&self) -> String {
        self.project().unwrap_err()
    }

    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        let name = path.strip_prefix("/srv").unwrap().to_str().unwrap();
        match self.0.get(name).map(String::as_str) {
            None => Err(io::ErrorKind::NotFound.into()),
            Some("(a folder)") => Err(io::ErrorKind::IsADirectory.into()),
            Some("(locked)") => Err(io::ErrorKind::PermissionDenied.into()),
            Some(text) => Ok(text.as_bytes().to_vec()),
        }
    }
}

#[test]
fn extends_resolves_paths_relative_to_the_base_file() {
    let disk = Disk::of(&[
        (
            "app/compose.yml",
            "services:\n  web:\n    extends: {service: site, file: ../common/base.yml}\n    \
             environment: {B: 2}\n    volumes: [./own:/own]\n    command: own\n  \
             canary: {extends: web, user: canary}\n",
        ),
        (
            "common/base.yml",
            "services:\n  site:\n    extends: {service: any}\n    image: site:1\n    \
             volumes: [./conf:/conf]\n  any:\n    environment: {A: 1, B: 1}\n    env_file: any.env\n    \
             command: base\n",
        ),
    ]);
    let project = disk.project().unwrap();
    let services = &project.to_json()["services"];
    let expected = json!({
        "environment": {"A": 1, "B": 2},
        "env_file": "/srv/common/any.env",
        "command": "own",
        "image": "site:1",
        "volumes": ["/srv/common/conf:/conf", "/srv/app/own:/own"],
    });
    assert_eq!(services["web"], expected);
    assert_eq!(services["canary"]["user"], "canary");
    assert_eq!(services["canary"]["image"], "site:1");
    assert_eq!(project.binds.len(), 4, "{:?}", project.binds);
}

#[test]
fn extends_errors_are_reported_with_their_location() {
    let main = "app/compose.yml";
    for (files, text) in [
        (
            vec![(main, "services: {a: {extends: b}, b: {extends: {service: a}}}")],
            "app/compose.yml:1:25: services cannot extend each other in a cycle: a in \
             app/compose.yml, which extends b in app/compose.yml, which extends a in",
        ),
        (
            vec![
                (main, "services: {a: {extends: {service: b, file: x.yml}}}"),
                ("app/x.yml", "services: {b: {extends: {service: a, file: compose.yml}}}"),
            ],
            "which extends b in app/x.yml, which extends a in app/compose.yml; remove one",
        ),
        (
            vec![(main, "services: {a: {extends: {service: frotnend}}, frontend: {image: a}}")],
            "there is no service frotnend in app/compose.yml: did you mean frontend?",
        ),
        (
            vec![(main, "services: {a: {extends: {service: b, file: gone.yml}}}")],
            "app/compose.yml:1:44: cannot read app/gone.yml: ",
        ),
        (vec![(main, "services: {a: {extends: {file: x.yml}}}")], "add service: NAME"),
        (vec![(main, "services: {a: {extends: {service: b, fiel: x.yml}}}")], "did you mean file?"),
    ] {
        let error = Disk::of(&files).refusal();
        assert!(error.contains(text), "{error}");
    }
}

#[test]
fn an_included_file_has_its_own_directory_and_variables() {
    let disk = Disk::of(&[
        (
            "app/compose.yml",
            "include:\n  - ../db/compose.yml\n  - path: [../log/a.yml, ../log/b.yml]\n    \
             project_directory: .\n    env_file: ../log/log.env\nservices:\n  web: {image: web, \
             depends_on: [db]}\nnetworks: {back: }\n",
        ),
        ("app/.env", "OUTER=outer\n"),
        (
            "db/compose.yml",
            "name: other\nx-any: 1\nservices:\n  db:\n    image: db:$TAG-$OUTER-$GIVEN\n    \
             environment: [PASSWORD]\n    volumes: [./data:/data]\nnetworks: {back: {}}\n\
             secrets: {pw: {environment: PASSWORD}}\n",
        ),
        ("db/.env", "TAG=1\nOUTER=inner\nGIVEN=inner\nPASSWORD=of db\n"),
        ("log/a.yml", "services: {log: {image: log, volumes: [./l:/l]}}"),
        ("log/b.yml", "services: {log: {image: 'log:$LEVEL', environment: [PASSWORD]}}"),
        ("log/log.env", "LEVEL=2\nPASSWORD=of log\n"),
    ]);
    let stack = disk.stack().unwrap();
    let service = |name: &str| {
        let found = stack.services.iter().find(|service| service.name == name).unwrap();
        found.spec.task.clone().unwrap()
    };
    let (db, log) = (service("db"), service("log"));
    assert_eq!(db.image.unwrap().reference, "db:1-outer-given");
    assert_eq!(db.env, ["PASSWORD=of db"]);
    assert_eq!(db.mounts[0].source, "/srv/db/data");
    assert_eq!(log.image.unwrap().reference, "log:2");
    assert_eq!(log.env, ["PASSWORD=of log"]);
    assert_eq!(log.mounts[0].source, "/srv/app/l");
    assert_eq!(stack.files[0].data.as_ref().unwrap().bytes(), b"of db");
    assert_eq!(stack.hints, [] as [&str; 0]);
}

#[test]
fn include_errors_are_reported_with_their_location() {
    let main = "app/compose.yml";
    for (files, text) in [
        (
            vec![(main, "include: [a.yml]"), ("app/a.yml", "include: [compose.yml]")],
            "app/a.yml:1:11: files cannot include each other in a cycle: app/compose.yml, which \
             includes app/a.yml, which includes app/compose.yml; remove one",
        ),
        (vec![(main, "include: [gone.yml]")], "app/compose.yml:1:11: cannot read app/gone.yml: "),
        (vec![(main, "include: ['https://x.example/a.yml']")], "download it"),
        (vec![(main, "include: [{paht: a.yml}]")], "did you mean path?"),
    ] {
        let error = Disk::of(&files).refusal();
        assert!(error.contains(text), "{error}");
    }
}

#[test]
fn a_file_overrides_what_it_includes_with_a_hint() {
    let disk = Disk::of(&[
        ("app/compose.yml", "include: [a.yml]\nservices: {web: {image: a}}"),
        ("app/a.yml", "services: {web: {image: b, user: b}}"),
    ]);
    assert_eq!(disk.json()["services"]["web"], json!({"image": "a", "user": "b"}));
    let hint = "app/compose.yml:2:12: web in services overrides its definition in the included \
                file (app/a.yml:1:12)";
    assert_eq!(disk.project().unwrap().hints, [hint]);
}

#[test]
fn a_file_may_be_included_twice_but_not_millions_of_times() {
    let last = "services: {web: {image: a}}".to_owned();
    let layers = |number: usize| {
        let layer = |layer: usize| {
            let next = format!("{}.yml", layer + 1);
            (format!("app/{layer}.yml"), format!("include: [{next}, {next}]"))
        };
        let mut disk = Disk((0..number).map(layer).collect());
        disk.0.insert(format!("app/{number}.yml"), last.clone());
        disk.0.insert("app/compose.yml".to_owned(), "include: [0.yml]".to_owned());
        disk
    };
    assert_eq!(layers(3).json()["services"]["web"]["image"], "a");
    let error = layers(20).refusal();
    assert!(error.contains("more than 1000 files are included"), "{error}");
}

#[test]
fn an_unreadable_env_file_is_not_treated_as_empty() {
    let with = |env: &str| Disk::of(&[("app/compose.yml", "a: ${A:-none}"), ("app/.env", env)]);
    assert_eq!(with("A=one").json()["a"], "one");
    // Python virtual environments are often directories with this name.
    assert_eq!(with("(a folder)").json()["a"], "none");
    assert!(with("(locked)").refusal().starts_with("app/.env:1:1: cannot read"));
    assert!(with("A=1\nB C=1").refusal().starts_with("app/.env:2:1: invalid variable"));
}
