//! Docker's CLI does not wait for nodes that are down or drained.

use anyhow::ensure;
use std::process::Command;
use weft_tests::Cluster;

/// Runs the Docker CLI on the manager's socket. It fails if the command does not end in time.
fn docker(cluster: &Cluster, line: &str) -> anyhow::Result<String> {
    let manager = cluster.first_manager();
    let socket = manager.run_dir().join("docker.sock");
    let mut command = Command::new("docker");
    command
        .env("DOCKER_HOST", format!("unix://{}", socket.display()))
        .env("DOCKER_CONFIG", manager.run_dir())
        .args(line.split_whitespace());
    let output = manager.run_within(cluster.timeout(), command)?;
    ensure!(output.success(), "docker {line}: {}", output.combined());
    Ok(output.stdout)
}

#[test]
fn docker_waits_only_for_the_nodes_that_can_run_a_task() -> anyhow::Result<()> {
    let cluster = Cluster::start("docker-down", 1, 2)?;
    let create = |options: &str| {
        let line = format!(
            "service create --detach=false --no-resolve-image --update-monitor 500ms {options} \
             weft.local/process sleep 1000"
        );
        docker(&cluster, &line)
    };
    create("--name agent --mode global")?;
    cluster.wait_running("agent", 3)?;
    docker(&cluster, &format!("node update --availability drain {}", cluster.workers[0].name()))?;
    cluster.power_off(&cluster.workers[1])?;
    cluster.wait("a node that is down", || {
        let states = docker(&cluster, "node ls --format {{.Status}}").ok()?;
        states.contains("Down").then_some(())
    })?;

    // No task changes, so no update completes: the client can only count tasks.
    let progress = docker(&cluster, "service update --detach=false agent")?;
    ensure!(progress.contains("1 out of 1 tasks"), "{progress}");
    create("--name later --mode global")?;
    create("--name web")?;
    docker(&cluster, "service scale --detach=false web=2")?;
    cluster.power_on(&cluster.workers[1])?;
    cluster.down()
}
