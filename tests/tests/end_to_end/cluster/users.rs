//! Users and roles: remote access to a cluster from a user's own machine.

use anyhow::{Context, ensure};
use serde_json::Value;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use weft_rig::{Host, contract};
use weft_tests::{Cluster, TIMEOUT, weft_binary};

/// A user's machine: a host outside of the cluster, with a directory for contexts.
struct Workstation<'a> {
    host: &'a Host,
    config: tempfile::TempDir,
}

impl Workstation<'_> {
    fn command(&self, args: &[&str]) -> anyhow::Result<Command> {
        let mut command = Command::new(weft_binary()?);
        command
            .args(args)
            .env("WEFT_CONFIG", self.config.path())
            .env_remove("WEFT_SOCKET")
            .env_remove("WEFT_CONTEXT")
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        Ok(command)
    }

    fn start(&self, args: &[&str]) -> anyhow::Result<Child> {
        self.spawn(self.command(args)?)
    }

    fn spawn(&self, mut command: Command) -> anyhow::Result<Child> {
        Ok(self.host.netns().run(move || command.spawn())??)
    }

    /// Runs `weft`, and returns whether it succeeded, its stdout and its stderr.
    fn weft(&self, args: &[&str]) -> anyhow::Result<(bool, String, String)> {
        let output = self.start(args)?.wait_with_output()?;
        Ok((
            output.status.success(),
            String::from_utf8(output.stdout)?,
            String::from_utf8(output.stderr)?,
        ))
    }

    fn ok(&self, args: &[&str]) -> anyhow::Result<String> {
        let (done, out, err) = self.weft(args)?;
        ensure!(done, "weft {args:?}: {err}");
        Ok(out)
    }

    fn rejected(&self, args: &[&str], words: &[&str]) -> anyhow::Result<()> {
        let (done, _, err) = self.weft(args)?;
        ensure!(!done, "weft {args:?} was accepted");
        for word in words {
            ensure!(err.contains(word), "weft {args:?} printed {err:?}, without {word:?}");
        }
        for inside in ["panicked", "Status {", "transport error"] {
            ensure!(!err.contains(inside), "weft {args:?} printed {err:?}");
        }
        Ok(())
    }
}

/// Creates a user on a manager, and imports the bundle as a context.
fn add_user(
    cluster: &Cluster,
    workstation: &Workstation<'_>,
    name: &str,
    args: &[&str],
) -> anyhow::Result<()> {
    let out = tempfile::tempdir()?;
    let file = out.path().join("bundle.weft");
    let path = file.to_str().context("a path")?;
    let create = [&["user", "create", name, "--out", path], args].concat();
    cluster.first_manager().weft_ok(&create)?;
    ensure!(mode(&file)? == 0o600, "others can read the bundle");
    workstation.ok(&["context", "import", path, "--name", name])?;
    Ok(())
}

fn mode(path: &Path) -> anyhow::Result<u32> {
    use std::os::unix::fs::PermissionsExt;
    Ok(std::fs::metadata(path)?.permissions().mode() & 0o777)
}

/// Removing a user closes the user's connections, and rejects new ones.
fn removal_closes_open_connections(
    cluster: &Cluster,
    workstation: &Workstation<'_>,
) -> anyhow::Result<()> {
    let manager = cluster.first_manager();
    let reported = workstation.config.path().join("events");
    let mut command = workstation.command(&["--context", "otto", "events"])?;
    command.stdout(std::fs::File::create(&reported)?);
    let mut events = workstation.spawn(command)?;
    let mut turn = 0;
    // Only events after the start of the stream are reported, so create networks until one is.
    let started = cluster.rig.wait_for("the events of a user", TIMEOUT, || {
        turn += 1;
        let name = format!("marker-{turn}");
        manager.weft_ok(&["network", "create", &name]).ok()?;
        let reported = std::fs::read_to_string(&reported).ok()?;
        reported.contains("marker-").then_some(())
    });
    if started.is_err() {
        events.kill()?;
    }
    started?;
    manager.weft_ok(&["user", "rm", "otto"])?;
    let ended = cluster
        .rig
        .wait_for("the event stream to be closed", TIMEOUT, || events.try_wait().ok().flatten());
    if ended.is_err() {
        events.kill()?;
    }
    let cut = events.wait_with_output()?;
    ended?;
    assert!(!cut.status.success());
    let output = String::from_utf8(cut.stderr)?;
    assert!(output.contains("otto") && output.contains("removed"), "{output}");
    workstation.rejected(&["--context", "otto", "node", "ls"], &["otto", "removed"])?;
    Ok(())
}

/// The Docker CLI verifies the manager's address in its certificate, and has the user's
/// permissions.
fn docker_works_with_the_certificate_of_a_user(
    cluster: &Cluster,
    workstation: &Workstation<'_>,
) -> anyhow::Result<()> {
    let manager = cluster.managers.last().context("no manager")?;
    manager.stop_daemon()?;
    manager.start_daemon_with(&["--docker-addr", "0.0.0.0:2376"])?;
    manager.wait_ready(TIMEOUT)?;
    let dir = workstation.config.path().join("docker");
    let path = dir.to_str().context("a path")?;
    let reported = workstation.ok(&["context", "export", "vera", path])?;
    ensure!(reported.contains("DOCKER_CERT_PATH"), "{reported}");
    let docker = |args: &[&str]| {
        let mut command = Command::new("docker");
        command
            .env("DOCKER_HOST", format!("tcp://{}:2376", manager.addr()))
            .env("DOCKER_CERT_PATH", path)
            .env("DOCKER_CONFIG", workstation.config.path())
            .env("DOCKER_TLS_VERIFY", "1")
            .args(args);
        workstation.host.run(command)
    };
    let nodes = cluster.rig.wait_for("Docker's API by TLS", TIMEOUT, || {
        let nodes = docker(&["node", "ls"]).ok()?;
        nodes.success().then_some(nodes.stdout)
    })?;
    ensure!(nodes.contains(manager.name()), "{nodes}");
    let rejected = docker(&["secret", "create", "pw", "/etc/hostname"])?;
    let output = rejected.combined();
    ensure!(!rejected.success() && output.contains("role viewer"), "{output}");
    Ok(())
}

#[test]
fn a_remote_user_can_do_what_their_role_allows() -> anyhow::Result<()> {
    let cluster = Cluster::start("users", 3, 0)?;
    let manager = cluster.first_manager();
    let workstation = Workstation { host: &cluster.client, config: tempfile::tempdir()? };
    add_user(&cluster, &workstation, "vera", &["--role", "viewer"])?;
    docker_works_with_the_certificate_of_a_user(&cluster, &workstation)?;
    add_user(&cluster, &workstation, "otto", &["--role", "operator"])?;
    add_user(&cluster, &workstation, "ada", &["--role", "admin", "--ttl", "1h"])?;
    let of_shop = ["--role", "operator", "--stack", "shop", "--allow", "no-image"];
    add_user(&cluster, &workstation, "carol", &of_shop)?;

    roles_are_enforced(&workstation)?;

    // Use one context by default.
    workstation.ok(&["context", "use", "ada"])?;
    workstation.ok(&["user", "renew"])?;
    let users = workstation.ok(&["user", "ls", "-q"])?;
    assert_eq!(users.lines().collect::<Vec<_>>(), ["ada", "carol", "otto", "vera"]);
    let audit = workstation.ok(&["audit", "--actor", "user/otto"])?;
    assert!(audit.contains("user/otto") && audit.contains("created service web"), "{audit}");
    workstation.rejected(&["--context", "nobody", "node", "ls"], &["weft context ls"])?;

    // The bundle has other managers to fail over to, whichever is down.
    for host in &cluster.managers {
        host.kill_daemon()?;
        cluster.wait("a response from another manager", || workstation.ok(&["node", "ls"]).ok())?;
        host.start_daemon()?;
        host.wait_ready(weft_tests::TIMEOUT)?;
        cluster.wait_for_voters(cluster.managers.len())?;
    }

    users_keep_access_after_a_ca_rotation(&workstation)?;
    removal_closes_open_connections(&cluster, &workstation)?;
    let audit = manager.weft_json(&["audit", "--format", "json"])?;
    let reported = |text: &str| {
        let rows = contract::rows(&audit);
        rows.iter().any(|row| row["summary"].as_str() == Some(text))
    };
    for text in [
        "created the cluster, created node n1",
        "created node n2",
        "created user otto",
        "removed user otto",
    ] {
        assert!(reported(text), "{text:?} is not in {audit}");
    }
    cluster.down()
}

#[test]
fn the_user_of_a_stack_deploys_what_is_allowed_and_nothing_else() -> anyhow::Result<()> {
    let cluster = Cluster::start("stack-user", 1, 0)?;
    let workstation = Workstation { host: &cluster.client, config: tempfile::tempdir()? };
    add_user(&cluster, &workstation, "bob", &["--role", "operator", "--stack", "shop"])?;
    workstation.ok(&["context", "use", "bob"])?;
    let words = |line: &'static str| line.split_whitespace().collect::<Vec<_>>();
    let admin = |line| cluster.first_manager().weft_ok(&words(line));
    let create = |options| {
        let name = "service create --name shop_web --label weft.stack=shop --update-monitor 1ms";
        [words(name), words(options), words("-- sleep 1000")].concat()
    };
    workstation.rejected(&create(""), &["--allow no-image"])?;
    admin("user update bob --allow no-image,port=25")?;
    ensure!(admin("user inspect bob")?.contains("port=25"));
    admin("volume create --label weft.stack=shop_eu shop_eu_data")?;
    workstation.rejected(&create("--mount source=shop_eu_data,target=/d"), &["shop_eu_data"])?;
    workstation.rejected(&create("-p 80:80"), &["weft.http.host"])?;
    workstation.ok(&create("-p 25:25"))?;

    // Docker's CLI lists the nodes while it waits.
    workstation.ok(&words("docker service update -q --env-add A=1 shop_web"))?;

    let file = workstation.config.path().join("compose.yml");
    std::fs::write(&file, "services: {proxy: {image: 'localhost:1/a', ports: ['443:443']}}")?;
    let file = file.to_str().context("a path")?;
    workstation.rejected(&["stack", "deploy", "--dry-run", "-c", file, "shop"], &["port 443"])?;

    admin("user update bob --allow=")?;
    let exec = words("exec shop_web -- true");
    workstation.rejected(&exec, &["cannot run commands"])?;
    admin("user update bob --allow no-image,port=25")?;
    workstation.ok(&exec)?;
    cluster.down()
}

/// Users who have not renewed after a CA rotation keep access, and are listed in a warning before
/// the next one.
fn users_keep_access_after_a_ca_rotation(workstation: &Workstation) -> anyhow::Result<()> {
    workstation.ok(&["cluster", "ca", "--rotate"])?;
    workstation.ok(&["node", "ls"])?;
    for name in ["vera", "otto"] {
        workstation.ok(&["--context", name, "node", "ls"])?;
    }
    workstation.ok(&["--context", "otto", "user", "renew"])?;
    let (_, _, output) = workstation.weft(&["cluster", "ca", "--rotate"])?;
    ensure!(output.contains("lose access: carol, vera."), "{output}");
    let bundle = workstation.config.path().join("vera.weft");
    let bundle = bundle.to_str().context("a path")?;
    workstation.ok(&["user", "renew", "vera", "--out", bundle])?;
    workstation.rejected(&["--context", "vera", "node", "ls"], &["another bundle"])?;
    workstation.ok(&["context", "import", bundle, "--name", "vera2"])?;
    workstation.ok(&["--context", "vera2", "node", "ls"])?;
    Ok(())
}

/// Checks what each role may do, and the errors for everything else.
fn roles_are_enforced(workstation: &Workstation) -> anyhow::Result<()> {
    let nodes: Value = serde_json::from_str(&workstation.ok(&[
        "--context",
        "vera",
        "node",
        "ls",
        "--format",
        "json",
    ])?)?;
    assert_eq!(contract::ready_nodes(&nodes), 3);
    let create = ["service", "create", "-d", "--name", "web", "--", "sleep", "1000"];
    let of = |context| [&["--context", context], &create[..]].concat();
    workstation.rejected(&of("vera"), &["role viewer", "operator or admin"])?;
    workstation.rejected(&of("otto"), &["only admins", "no image"])?;
    let image = ["--name", "web", "--pull", "never", "--image", "idle:1"];
    workstation.ok(&[&["--context", "otto", "service", "create", "-d"], &image[..]].concat())?;
    workstation.rejected(&["--context", "otto", "node", "demote", "n2"], &["only admins"])?;
    workstation
        .rejected(&["--context", "otto", "cluster", "join-token", "worker"], &["ask an admin"])?;
    workstation.rejected(
        &["--context", "otto", "user", "create", "eve", "--role", "admin", "--out", "/tmp"],
        &["ask an admin"],
    )?;
    workstation.ok(&["--context", "ada", "cluster", "join-token", "worker", "-q"])?;
    workstation.rejected(&["--context", "ada", "cluster", "init"], &["on the node itself"])?;
    workstation.rejected(&of("carol"), &["weft.stack=shop"])?;
    workstation.rejected(&["--context", "carol", "service", "rm", "web"], &["web"])?;
    workstation.ok(&[
        "--context",
        "carol",
        "service",
        "create",
        "-d",
        "--name",
        "shop-web",
        "--label",
        "weft.stack=shop",
        "--",
        "sleep",
        "1000",
    ])?;
    workstation.ok(&["--context", "carol", "service", "logs", "shop-web"])?;
    let known = workstation.ok(&["--context", "vera", "version"])?;
    ensure!(!known.contains("unknown"), "{known}");
    let untold = workstation.ok(&["--context", "carol", "version"])?;
    ensure!(untold.contains("daemon unknown"), "{untold}");
    Ok(())
}
