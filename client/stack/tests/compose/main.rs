//! Compares the values that Weft reads with those of `docker-compose config`, on generated projects.
//!
//! Compose's answers are recorded in `answers.txt`, so only `make compose-judge` needs Compose.
#![cfg(test)]

mod case;
mod compose;
mod env_files;
mod merges;
mod random;
mod selections;
mod syntax;
mod values;
mod weft;

use case::{Answer, Case};
use random::Random;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::{env, fs};

const RECORDING: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/compose/answers.txt");
const SEED: u64 = 1;
const CASES: usize = 480;

/// How many failures of each kind of project are printed.
const EXAMPLES: usize = 6;

type Generator = fn(&mut Random) -> Case;

/// The generators take turns. Those whose projects have few values come more often.
const GENERATORS: [(&str, Generator); 12] = [
    ("env files", env_files::project),
    ("interpolation", values::interpolation),
    ("commands", values::commands),
    ("scalars", values::scalars),
    ("mistakes", values::mistake),
    ("syntax", syntax::project),
    ("syntax", syntax::project),
    ("merges", merges::project),
    ("merges", merges::project),
    ("selections", selections::project),
    ("selections", selections::project),
    ("selections", selections::project),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Verdict {
    SameValue,
    BothReject,
    /// One of the differences in the manual. The generators put `kept` in the names of these values.
    KeptOnPurpose,
    OnlyComposeRejects,
    DifferentValue,
    OnlyWeftRejects,
    MistakeAccepted,
}

impl Verdict {
    fn is_failure(self) -> bool {
        self >= Verdict::DifferentValue
    }
}

fn generate(seed: u64, count: usize) -> Vec<(&'static str, Case)> {
    let generators = GENERATORS.iter().cycle().take(count).enumerate();
    generators.map(|(at, (kind, make))| (*kind, make(&mut Random::new(seed, at)))).collect()
}

/// Identifies the generated projects, by FNV-1a.
fn fingerprint(cases: &[(&str, Case)]) -> String {
    let text: String = cases.iter().map(|(_, case)| case.to_string()).collect();
    let step = |hash: u64, byte| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3);
    format!("{:016x}", text.bytes().fold(0xcbf2_9ce4_8422_2325, step))
}

#[test]
fn generated_projects_have_the_values_that_compose_gives_them() {
    let recording = fs::read_to_string(RECORDING).unwrap();
    let (header, answers) = recording.split_once('\n').unwrap();
    let cases = generate(SEED, CASES);
    assert!(header.ends_with(&fingerprint(&cases)), "the generators changed: make compose-judge");
    let answers: Vec<Answer> = answers.lines().map(case::decode).collect();
    assert_eq!(answers.len(), CASES);
    let counts = judge(&cases, &answers);
    // Otherwise generators that make only invalid projects would pass.
    assert!(counts[&Verdict::SameValue] > 5000 && counts[&Verdict::BothReject] > 40);
}

/// Replaces the recording, unless a seed, a number of cases or a directory is given.
#[test]
#[ignore = "needs Docker Compose: make compose-judge"]
fn compose_is_asked_anew() {
    let program: PathBuf = variable("COMPOSE").expect("COMPOSE is the path of the program");
    let (seed, count, stacks) =
        (variable("SEED"), variable("CASES"), variable::<PathBuf>("STACKS"));
    let cases = match &stacks {
        Some(dir) => real_projects(dir),
        None => generate(seed.unwrap_or(SEED), count.unwrap_or(CASES)),
    };
    let answers: Vec<Answer> = cases.iter().map(|(_, case)| compose::ask(&program, case)).collect();
    if seed.is_none() && count.is_none() && stacks.is_none() {
        let header =
            format!("# {}, on projects {}", compose::version(&program), fingerprint(&cases));
        let lines: Vec<String> =
            [header].into_iter().chain(answers.iter().map(case::encode)).collect();
        fs::write(RECORDING, lines.join("\n") + "\n").unwrap();
    }
    judge(&cases, &answers);
}

/// Weft must never panic, however a project is damaged.
#[test]
fn damaged_projects_are_read_or_rejected() {
    const DAMAGE: [&str; 24] = [
        "", "\n", "\t", " ", "\\", "\"", "'", "${", "$", "}", "{", "[", "]", ",", ":", "- ", "? ",
        "#", "!", "&a ", "*a", "|", "ü", "\0",
    ];
    let (mut read, mut rejected) = (0, 0);
    for (at, (_, mut case)) in generate(SEED + 1, 1200).into_iter().enumerate() {
        let mut random = Random::new(SEED, at);
        for text in case.files.values_mut().filter(|text| !text.is_empty()) {
            let (before, after) = text.split_at(text.floor_char_boundary(random.below(text.len())));
            *text = [before, &random.text(2, &DAMAGE), if random.percent(10) { "" } else { after }]
                .concat();
        }
        *if weft::ask(&case).is_ok() { &mut read } else { &mut rejected } += 1;
    }
    assert!(read > 50 && rejected > 50, "{read} read, {rejected} rejected");
}

fn variable<T: FromStr>(name: &str) -> Option<T> {
    let text = env::var_os(name).filter(|text| !text.is_empty())?;
    let value = text.to_str().and_then(|text| text.parse().ok());
    Some(value.unwrap_or_else(|| panic!("{name}={} is invalid", text.display())))
}

/// Makes a project of each Compose file below `dir`, with the env files beside it.
fn real_projects(dir: &Path) -> Vec<(&'static str, Case)> {
    let paths: BTreeSet<PathBuf> = fs::read_dir(dir).unwrap().map(|e| e.unwrap().path()).collect();
    let name = |path: &Path| path.file_name().unwrap().to_string_lossy().into_owned();
    let mut cases = Vec::new();
    for path in &paths {
        let is_yaml = path.extension().is_some_and(|kind| kind == "yml" || kind == "yaml");
        if path.is_dir() {
            cases.extend(real_projects(path));
        } else if is_yaml && name(path).contains("compose") {
            let mut case = Case::of(&fs::read_to_string(path).unwrap());
            case.origin = path.display().to_string();
            case.file("app/.env", "");
            for env in paths.iter().filter(|path| path.is_file() && name(path).ends_with(".env")) {
                case.file(&format!("app/{}", name(env)), &fs::read_to_string(env).unwrap());
            }
            cases.push(("real files", case));
        }
    }
    cases
}

/// Prints how Weft's answers compare, and fails for wrong ones.
fn judge(cases: &[(&str, Case)], answers: &[Answer]) -> BTreeMap<Verdict, usize> {
    let mut counts = BTreeMap::<Verdict, usize>::new();
    let mut failures = BTreeMap::<&str, usize>::new();
    for ((kind, case), compose) in cases.iter().zip(answers) {
        let mut wrong = Vec::new();
        for (verdict, details) in compare(case, compose, &weft::ask(case)) {
            *counts.entry(verdict).or_default() += 1;
            wrong.extend(verdict.is_failure().then(|| format!("{verdict:?}: {details}")));
        }
        if !wrong.is_empty() {
            let count = failures.entry(kind).or_default();
            *count += 1;
            if !case.origin.is_empty() {
                println!("\n{}\n{}", case.origin, wrong.join("\n"));
            } else if *count <= EXAMPLES {
                println!("\n{case}{}", wrong.join("\n"));
            }
        }
    }
    println!("\n{} projects", cases.len());
    counts.iter().for_each(|(verdict, count)| println!("{count:>7} {verdict:?}"));
    assert!(failures.is_empty(), "Weft differs from Compose in these projects: {failures:?}");
    counts
}

/// Returns a verdict for each value, or one for a project that is rejected.
fn compare(case: &Case, compose: &Answer, weft: &Answer) -> Vec<(Verdict, String)> {
    let (compose, weft) = match (compose, weft) {
        (Ok(compose), Ok(weft)) => (compose, weft),
        (Err(_), Err(_)) => return vec![(Verdict::BothReject, String::new())],
        (Ok(_), Err(error)) => return vec![(Verdict::OnlyWeftRejects, error.clone())],
        (Err(error), Ok(_)) if case.is_strict => {
            return vec![(Verdict::MistakeAccepted, error.clone())];
        }
        (Err(error), Ok(_)) => return vec![(Verdict::OnlyComposeRejects, error.clone())],
    };
    let verdict = |name: &String| {
        let (compose, weft) = (compose.get(name), weft.get(name));
        let verdict = match name.contains("kept") {
            _ if compose == weft => Verdict::SameValue,
            true => Verdict::KeptOnPurpose,
            false => Verdict::DifferentValue,
        };
        (verdict, format!("{name} is {compose:?} in Compose, and {weft:?} in Weft"))
    };
    compose.keys().chain(weft.keys()).collect::<BTreeSet<_>>().into_iter().map(verdict).collect()
}
