//! Generates directories with several stack files and env files, and the variables and options that
//! choose among them. Each file leaves its name in the result.

use crate::case::Case;
use crate::random::Random;

/// Files, with the chance in percent that they exist.
const STACK_FILES: [(&str, usize); 14] = [
    ("app/compose.yaml", 25),
    ("app/compose.yml", 25),
    ("app/docker-compose.yaml", 35),
    ("app/docker-compose.yml", 35),
    ("app/compose.override.yaml", 25),
    ("app/compose.override.yml", 25),
    ("app/docker-compose.override.yaml", 25),
    ("app/docker-compose.override.yml", 25),
    ("app/a.yml", 100),
    ("app/sub/b.yml", 100),
    ("app/sub/compose.override.yml", 50),
    ("compose.yml", 60),
    ("docker-compose.yml", 30),
    ("compose.override.yaml", 50),
];

const ENV_FILES: [(&str, usize); 5] = [
    ("app/.env", 80),
    ("app/sub/.env", 70),
    (".env", 70),
    ("app/x.env", 100),
    ("app/sub/y.env", 100),
];

const SETTINGS: [(&str, &[&str]); 5] = [
    (
        "COMPOSE_FILE",
        &["a.yml", "a.yml:sub/b.yml", "sub/b.yml:a.yml", "a.yml,sub/b.yml", "../compose.yml"],
    ),
    ("COMPOSE_PATH_SEPARATOR", &[",", ":"]),
    ("COMPOSE_PROFILES", &["p", "q", "p, q", "*", "", "other"]),
    ("COMPOSE_ENV_FILES", &["x.env", "sub/y.env,x.env", "x.env,.env", ""]),
    ("COMPOSE_DISABLE_ENV_FILE", &["1", "true", "false", "0"]),
];

pub(crate) fn project(random: &mut Random) -> Case {
    let mut case = Case { is_strict: true, ..Case::empty() };
    for (number, (path, chance)) in STACK_FILES.into_iter().enumerate() {
        if random.percent(chance) {
            let name =
                if random.percent(20) { format!("name: n{number}-$SET\n") } else { String::new() };
            let text = format!(
                "{name}services:\n  a:\n    image: f{number}\n    environment:\n      \
                 F{number}: $FROM $SEEN $E0$E1$E2$E3$E4\n      N: $COMPOSE_PROJECT_NAME $PWD\n  \
                 p: {{image: p, profiles: [p]}}\n  q: {{image: q, profiles: [q, r]}}\n"
            );
            case.file(path, &text);
        }
    }
    for (number, (path, chance)) in ENV_FILES.into_iter().enumerate() {
        if random.percent(chance) {
            let mut text = format!("SEEN=$FROM\nFROM={path}\nE{number}={number}\n");
            for (name, values) in SETTINGS {
                if random.percent(12) {
                    text += &format!("{name}={}\n", random.pick(values));
                }
            }
            case.file(path, &text);
        }
    }
    for (name, values) in SETTINGS {
        if random.percent(12) {
            case.environment.insert(name, random.pick(values));
        }
    }
    if random.percent(25) {
        case.named =
            random.pick(&[&["a.yml"][..], &["sub/b.yml", "a.yml"], &["compose.yaml"]]).to_vec();
    }
    if random.percent(25) {
        case.env_files =
            random.pick(&[&["x.env"][..], &["x.env", "sub/y.env"], &[".env"]]).to_vec();
    }
    // The root has a random name, so it cannot name the project.
    let has_file_above =
        case.files.keys().any(|path| !path.contains('/') && path.contains("compose"));
    case.is_named = has_file_above || random.percent(30);
    if !case.is_named && random.percent(30) {
        case.environment.insert("COMPOSE_PROJECT_NAME", "own");
    }
    case
}
