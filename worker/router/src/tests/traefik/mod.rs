//! Compares the router with Traefik, on generated labels and requests.
//!
//! Traefik's answers are recorded in `answers.txt`, so only `make traefik-judge` needs Traefik.

mod answer;
mod cases;
mod client;
mod labels;
mod middlewares;
mod random;
mod real_traefik;
mod requests;
mod rules;
mod servers;
mod verdict;
mod weft;

use answer::Recording;
use cases::Deployment;
use nix::sched::{CloneFlags, unshare};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Command;
use std::str::FromStr;
use std::{env, fs, panic, thread};
use verdict::{Case, Verdict};
use weft::Weft;

const RECORDING: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/tests/traefik/answers.txt");
const SEED: u64 = 1;
const CASES: usize = 12_000;

/// The shares of all cases, in percent, that must have these verdicts. Otherwise a router that
/// refuses everything would pass, and so would a generator whose requests miss all rules.
const FLOORS: [(Verdict, usize); 2] = [(Verdict::BothServe, 32), (Verdict::BothGuard, 16)];
/// How many cases of each kind of failure are printed.
const EXAMPLES: usize = 3;

#[test]
fn no_request_that_traefik_guards_is_served_and_the_others_are_routed_alike() {
    let recording = Recording::decode(&fs::read_to_string(RECORDING).unwrap());
    assert!(recording.answers.len() >= 10_000);
    in_network_namespace(async || judge(&recording).await);
}

/// Replaces the recording, unless a seed or a number of cases is given.
#[test]
#[ignore = "needs Traefik: make traefik-judge"]
fn traefik_is_asked_anew() {
    let program: PathBuf = variable("TRAEFIK").expect("TRAEFIK is the path of the program");
    let (seed, count) = (variable("SEED"), variable("CASES"));
    in_network_namespace(async || {
        let deployments = cases::generate(seed.unwrap_or(SEED), count.unwrap_or(CASES));
        let others: Vec<_> = deployments.iter().map(Deployment::otherwise).collect();
        let recording = Recording {
            version: real_traefik::version(&program).await,
            seed: seed.unwrap_or(SEED),
            answers: real_traefik::ask(&program, &deployments).await,
            otherwise: real_traefik::ask(&program, &others).await,
            deployments,
        };
        if seed.is_none() && count.is_none() {
            fs::write(RECORDING, recording.encode()).unwrap();
        }
        judge(&recording).await;
    });
}

fn variable<T: FromStr>(name: &str) -> Option<T> {
    let text = env::var_os(name).filter(|text| !text.is_empty())?;
    let value = text.to_str().and_then(|text| text.parse().ok());
    Some(value.unwrap_or_else(|| panic!("{name}={} is invalid", text.display())))
}

/// Runs a test, with the servers, in a thread that has a network namespace of its own. The threads
/// and processes that it starts inherit the namespace.
fn in_network_namespace(test: impl AsyncFnOnce() + Send) {
    let run = || {
        unshare(CloneFlags::CLONE_NEWNET).expect("a network namespace needs root");
        assert!(Command::new("ip").args(["link", "set", "lo", "up"]).status().unwrap().success());
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            servers::start().await;
            test().await;
        });
    };
    thread::scope(|scope| scope.spawn(run).join().unwrap_or_else(|why| panic::resume_unwind(why)));
}

/// Sends all requests to Weft, prints how its answers compare, and fails for wrong ones.
async fn judge(recording: &Recording) {
    let mut router = Weft::start().await;
    let mut answers = recording.answers.iter().zip(&recording.otherwise);
    let mut counts = BTreeMap::<Verdict, usize>::new();
    for deployment in &recording.deployments {
        let problems = router.deploy(deployment).await;
        let mut shown = false;
        for (request, (traefik, otherwise)) in deployment.requests.iter().zip(&mut answers) {
            let weft = &router.ask(request).await;
            let warned = !problems.is_empty();
            let verdict =
                Verdict::of(&Case { deployment, request, traefik, otherwise, weft, warned });
            let count = counts.entry(verdict.clone()).or_default();
            *count += 1;
            if verdict.is_failure() && *count <= EXAMPLES {
                if !std::mem::replace(&mut shown, true) {
                    print!("\nLabels:\n{deployment}");
                    problems.iter().for_each(|problem| println!("  warning: {problem}"));
                }
                let (traefik, weft) = (traefik.encode(request), weft.encode(request));
                println!("{verdict:?}\n  {request}\n  Traefik:   {traefik}");
                println!("  otherwise: {}\n  Weft:      {weft}", otherwise.encode(request));
            }
        }
    }
    router.end().await;
    let Recording { version, seed, answers, .. } = recording;
    let guarded = answers.iter().filter(|answer| answer.is_guarded()).count();
    println!("\nSeed {seed}: {} cases, of which Traefik {version} guards {guarded}", answers.len());
    counts.iter().for_each(|(verdict, count)| println!("{count:>7} {verdict:?}"));
    assert_eq!(counts.get(&Verdict::GuardFellOpen), None, "Weft serves what Traefik guards");
    assert!(!counts.keys().any(Verdict::is_failure), "Weft differs from Traefik");
    for (verdict, percent) in FLOORS {
        let count = counts.get(&verdict).copied().unwrap_or_default();
        assert!(100 * count >= percent * answers.len(), "fewer than {percent}% are {verdict:?}");
    }
}
