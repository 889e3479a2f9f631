//! Deploys an application that waits for a migration, and files that managers refuse.

use anyhow::ensure;
use std::fs;
use weft_tests::{Cluster, Docker};

/// Both services append to one log, with their version and the config that they share.
const STACK: &str = r#"
x-common: &common
  image: site:1
  pull_policy: never
  volumes: ["log:/log"]
  configs: [settings]
  environment: {V: "VERSION"}
  healthcheck: {disable: true}
  stop_signal: SIGKILL
  deploy: {update_config: {monitor: 0s}}
services:
  app:
    <<: *common
    command: sh -c 'echo app $$V $$(cat /settings) >> /log/all; exec sleep 1000'
    depends_on: {migrate: {condition: service_completed_successfully}}
  migrate:
    <<: *common
    command: sh -c 'sleep 0.5; test ! -e /log/fail && echo migrated $$V $$(cat /settings) >> /log/all'
volumes: {log: }
configs: {settings: {content: SETTINGS}}
"#;

/// Port 8080 belongs to `web`, and no task can run with so little CPU.
const REFUSED: &str = r#"
services:
  fine: {image: "site:1", secrets: [pw]}
  taken: {image: "site:1", ports: ["8080:80"]}
  tiny: {image: "site:1", deploy: {resources: {reservations: {cpus: "0.0001"}}}}
secrets: {pw: {content: hunter2}}
"#;

pub(crate) fn is_checked_first_and_waits_for_its_job(
    cluster: &Cluster,
    docker: &Docker,
) -> anyhow::Result<()> {
    let manager = cluster.first_manager();
    let file = cluster.rig.layout().host_dir("n1").join("ordered.yaml");
    let path = file.display().to_string();
    let deploy = |text: &str, options: &[&str]| {
        fs::write(&file, text)?;
        let args = [&["stack", "deploy", "-c", &path, "ord"], options].concat();
        anyhow::Ok(manager.weft(&args)?)
    };

    let (dry, real) = (deploy(REFUSED, &["--dry-run"])?, deploy(REFUSED, &[])?);
    ensure!(!dry.success() && !real.success(), "{}", dry.combined());
    assert_eq!(dry.combined(), real.combined());
    for part in [":4:", "ord_taken", "8080", ":5:", "0.001 CPUs"] {
        ensure!(real.stderr.contains(part), "no {part} in {}", real.stderr);
    }
    for kind in ["network", "secret", "service"] {
        let listed = manager.weft_ok(&[kind, "ls"])?;
        ensure!(!listed.contains("ord_"), "{listed}");
    }

    let stack = |version, settings| STACK.replace("VERSION", version).replace("SETTINGS", settings);
    let succeeds = |text: &str, options: &[&str]| {
        let run = deploy(text, options)?;
        ensure!(run.success(), "{}", run.combined());
        Ok(run)
    };
    let in_app = |script: &str| {
        let app = docker.run(&["ps", "-q", "--filter", "name=ord_app"])?;
        docker.run(&["exec", app.trim(), "sh", "-c", script])
    };
    let mut expected = String::new();
    let mut logs = |lines: &str| {
        expected.push_str(lines);
        cluster.wait(&expected, || (in_app("cat /log/all").ok()? == expected).then_some(()))
    };
    succeeds(&stack("1", "a"), &["--detach"])?;
    logs("migrated 1 a\napp 1 a\n")?;

    // A new version of a config must not reach the application before the migration has run.
    in_app("touch /log/fail")?;
    let failed = deploy(&stack("2", "b"), &[])?;
    ensure!(!failed.success() && failed.stderr.contains("ord_app was not updated"), "{failed:?}");
    logs("")?;

    in_app("rm /log/fail")?;
    succeeds(&stack("2", "b"), &[])?;
    logs("migrated 2 b\napp 2 b\n")?;
    ensure!(succeeds(&stack("2", "b"), &[])?.stderr.contains("up to date"));
    logs("")?;
    let stacks = manager.weft_ok(&["stack", "ls"])?;
    ensure!(stacks.contains("2/2"), "{stacks}");
    manager.weft_ok(&["stack", "rm", "--volumes", "ord"])?;
    Ok(())
}
