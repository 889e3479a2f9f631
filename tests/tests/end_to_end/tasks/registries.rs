//! Registry logins, and registries that are away or busy, with a Docker daemon that the test starts.

use anyhow::ensure;
use std::fs;
use weft_rig::Output;
use weft_tests::{BusyRegistry, Cluster, Docker, ImageRegistry, weft_binary};

/// Runs a shell command on the node, in which `weft` finds the credentials of [`docker_login`].
fn sh(cluster: &Cluster, line: &str) -> anyhow::Result<Output> {
    let node = cluster.first_manager();
    let (config, weft, socket) = (node.dir(), weft_binary()?, node.socket());
    let (config, weft, socket) = (config.display(), weft.display(), socket.display());
    let define =
        format!("weft() {{ DOCKER_CONFIG='{config}' '{weft}' --socket '{socket}' \"$@\"; }}");
    Ok(node.sh(&["sh", "-c", &format!("{define}; {line}")])?)
}

/// As [`sh`]; returns all output, and fails if the command does.
fn ok(cluster: &Cluster, line: &str) -> anyhow::Result<String> {
    let output = sh(cluster, line)?;
    ensure!(output.success(), "{line}: {}", output.combined());
    Ok(output.combined())
}

/// Stores the user's credentials, given as `user:password` in base64.
fn docker_login(cluster: &Cluster, auth: &str) -> anyhow::Result<()> {
    let config = serde_json::json!({ "auths": { ImageRegistry::ADDR: { "auth": auth } } });
    Ok(fs::write(cluster.first_manager().dir().join("config.json"), config.to_string())?)
}

fn create(cluster: &Cluster, name: &str, image: &str, options: &str) -> anyhow::Result<String> {
    let usual = "-d --restart-delay 100ms --stop-signal KILL";
    ok(cluster, &format!("weft service create --name {name} --image {image} {usual} {options}"))
}

/// Waits until this many tasks of a service mention these words.
fn wait_for_tasks(
    cluster: &Cluster,
    service: &str,
    words: &str,
    count: usize,
) -> anyhow::Result<()> {
    cluster.wait(words, || {
        let tasks = cluster.query_json(&["service", "ps", service, "--format", "json"]).ok()?;
        let found = tasks.as_array()?.iter().filter(|task| task.to_string().contains(words));
        (found.count() >= count).then_some(())
    })
}

fn image(name: &str) -> String {
    format!("{}/team/{name}", ImageRegistry::ADDR)
}

fn logins_belong_to_services_and_fall_back(cluster: &Cluster) -> anyhow::Result<()> {
    // "ci:first-password"
    docker_login(cluster, "Y2k6Zmlyc3QtcGFzc3dvcmQ=")?;
    create(cluster, "a", &image("a:1"), "--with-registry-auth --replicas 0")?;
    // "ci:expired"
    docker_login(cluster, "Y2k6ZXhwaXJlZA==")?;
    let created = create(cluster, "b", &image("b:1"), "--with-registry-auth")?;
    ensure!(created.contains("refuses the service's login"), "{created}");
    wait_for_tasks(cluster, "b", "refuses the service's login", 1)?;
    ok(cluster, "weft service scale a=1")?;
    assert_eq!(ok(cluster, "weft registry ls; weft secret ls -q")?.trim(), "");

    let log_in = |password: &str| {
        let (scope, user) = (image("b"), ImageRegistry::USER);
        sh(
            cluster,
            &format!("echo {password} | weft registry login {scope} -u {user} --password-stdin"),
        )
    };
    let wrong = log_in("wrong")?;
    ensure!(!wrong.success() && wrong.stderr.contains("refuses the login"), "{}", wrong.combined());
    assert_eq!(log_in(ImageRegistry::password(0))?.combined().trim(), image("b"));
    cluster.wait_running("b", 1)?;

    let mistyped = create(cluster, "typo", &image("b:latset"), "")?;
    let is_plain = mistyped.contains("there is no image") && !mistyped.contains("digest for");
    ensure!(is_plain, "{mistyped}");
    wait_for_tasks(cluster, "typo", "there is no image", 1)?;
    ok(cluster, "weft service rm typo").map(drop)
}

fn tasks_start_while_the_registry_is_away(
    cluster: &Cluster,
    docker: &Docker,
) -> anyhow::Result<()> {
    // The digest of `a` is pinned, and that of `b` is not.
    for service in ["a", "b"] {
        ok(cluster, &format!("weft service update {service} --pull always --replicas 2"))?;
    }
    ensure!(docker.run(&["ps", "-q"])?.lines().count() >= 4, "too few containers");
    Ok(())
}

fn a_busy_registry_is_left_alone(cluster: &Cluster) -> anyhow::Result<()> {
    let busy = BusyRegistry::start(cluster.first_manager())?;
    create(cluster, "busy", &format!("{}/app:1", BusyRegistry::ADDR), "")?;
    wait_for_tasks(cluster, "busy", "to pull again", 1)?;
    let before = busy.refused();
    ok(cluster, "weft service scale -d busy=3")?;
    wait_for_tasks(cluster, "busy", "to pull again", 3)?;
    assert_eq!(busy.refused(), before);
    ok(cluster, "weft service rm busy").map(drop)
}

#[test]
fn a_login_serves_its_own_service_and_a_registry_may_be_away() -> anyhow::Result<()> {
    let cluster = Cluster::start("registries", 1, 0)?;
    let node = cluster.first_manager();
    let docker = Docker::start(&cluster.rig, node)?;
    node.stop_daemon()?;
    node.start_daemon_with(&["--container-engine", &docker.socket().display().to_string()])?;
    node.wait_ready(cluster.timeout())?;
    let mut registry = ImageRegistry::start(&cluster.rig, node)?;
    let (user, password) = (ImageRegistry::USER, ImageRegistry::password(0));
    docker.run(&["login", "-u", user, "-p", password, ImageRegistry::ADDR])?;
    for name in ["a:1", "b:1"] {
        docker.import(&image(name), &[("name", name)], &[r#"CMD ["/bin/sleep", "999"]"#])?;
        docker.run(&["push", &image(name)])?;
        docker.run(&["rmi", &image(name)])?;
    }

    logins_belong_to_services_and_fall_back(&cluster)?;
    registry.kill()?;
    tasks_start_while_the_registry_is_away(&cluster, &docker)?;
    a_busy_registry_is_left_alone(&cluster)?;
    cluster.down()
}
