//! Two light applications of `make applications`, which has seen them pass under Docker Compose,
//! and two releases of `make verdicts`, beside its disturbances.

use weft_tests::applications::{
    Application, Disturbance, Images, Orchestrator, Run, check_verdicts,
};
use weft_tests::{TIMEOUT, weft_binary};

#[test]
fn postfix_and_mosquitto_run_from_unchanged_compose_files() -> anyhow::Result<()> {
    let applications = [Application::named("postfix")?, Application::named("mosquitto")?];
    let (images, logs) = (Images::build(&applications)?, tempfile::tempdir()?);
    let together = applications.len().try_into()?;
    let run = Run {
        images: &images,
        together,
        timeout: TIMEOUT,
        cpus: None,
        quick: true,
        logs: logs.path(),
    };

    let outcomes = run.outcomes(&Orchestrator::Weft(weft_binary()?), &applications)?;

    for (application, outcome) in applications.iter().zip(outcomes) {
        let log = logs.path().join(format!("{}-weft.log", application.name));
        let log = std::fs::read_to_string(log)?;
        assert!(outcome.passed(), "{log}");
    }
    Ok(())
}

#[test]
fn django_behind_nginx_gets_the_right_verdicts() -> anyhow::Result<()> {
    let only = ["proxied-exception-quiet", "proxied-slow-start-busy"].map(str::to_owned);
    check_verdicts(
        weft_binary()?,
        &only,
        &Disturbance::ALL,
        only.len(),
        concat!(env!("CARGO_TARGET_TMPDIR"), "/verdicts").as_ref(),
    )
}
