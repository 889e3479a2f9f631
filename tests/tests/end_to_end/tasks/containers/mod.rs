//! Container images as tasks, on a Docker daemon that the test starts.

mod compose_keys;
mod example_stacks;
mod loopback_check;
mod ordered_stack;
mod published_site;
mod reboot;
mod relative_binds;
mod routed_stack;
mod shop;
mod slow_start;

use anyhow::{Context, ensure};
use std::fs;
use weft_rig::Host;
use weft_tests::{Cluster, Docker, ImageRegistry, distinct, get_from, weft_binary};

/// Responds with the client's address and details of the task.
const PAGE: &str =
    "#!/bin/sh\necho\necho client=$REMOTE_ADDR\ncat /run/secrets/pw /data/kept 2>/dev/null\n";

/// Settings of the image `site:1`, which serves port 80.
const SITE: [&str; 3] = [
    "CMD [\"sh\",\"-c\",\"echo site is up; exec httpd -f -p 80 -h /www\"]",
    "VOLUME /data",
    "ENV PATH=/bin",
];
const HEALTHCHECK: &str =
    "HEALTHCHECK --interval=1s CMD wget -q -O /dev/null http://127.0.0.1/cgi-bin/page";

/// Restarts a node's daemon, which then uses this engine.
fn restart_daemon(cluster: &Cluster, node: &Host, docker: &Docker) -> anyhow::Result<()> {
    node.stop_daemon()?;
    start_daemon(cluster, node, docker)
}

/// Starts a node's daemon, which uses this engine.
fn start_daemon(cluster: &Cluster, node: &Host, docker: &Docker) -> anyhow::Result<()> {
    let socket = docker.socket().display().to_string();
    node.start_daemon_with(&["--container-engine", &socket])?;
    Ok(node.wait_ready(cluster.timeout())?)
}

fn page(cluster: &Cluster, node: &Host) -> anyhow::Result<String> {
    let url = format!("http://{}:8080/cgi-bin/page", node.addr());
    get_from(&cluster.client, &url)
}

const STACK: &str = r#"
services:
  front:
    image: site:1
    pull_policy: never
    ports: ["8081:80"]
    networks: [inner]
    depends_on: [back]
  back:
    image: site:1
    pull_policy: never
    environment: {ROLE: "${ROLE:-back}"}
    networks: [inner]
    volumes: ["kept:/data"]
networks: {inner: {}}
volumes: {kept: {}}
"#;

/// Deploys a stack file, again without a change, once with one, and removes it.
fn a_stack_file_deploys_unchanged(cluster: &Cluster, docker: &Docker) -> anyhow::Result<()> {
    let manager = cluster.first_manager();
    let file = cluster.rig.layout().host_dir("n1").join("compose.yaml");
    fs::write(&file, STACK)?;
    let path = file.display().to_string();
    let deploy = || manager.weft_ok(&["stack", "deploy", "-c", &path, "shop"]);
    deploy()?;
    let url = format!("http://{}:8081/cgi-bin/page", manager.addr());
    cluster.wait("a page of the stack", || get_from(&cluster.client, &url).ok())?;
    let name = docker.run(&["ps", "-q", "--filter", "name=shop_front"])?;
    let by_short_name = "http://back/cgi-bin/page";
    docker.run(&["exec", name.trim(), "wget", "-q", "-O", "-", by_short_name])?;
    docker.run(&["exec", name.trim(), "nslookup", "back"])?;

    let tasks = |service: &str| manager.weft_ok(&["service", "ps", "-q", service]);
    let (front, back) = (tasks("shop_front")?, tasks("shop_back")?);
    deploy()?;
    assert_eq!((tasks("shop_front")?, tasks("shop_back")?), (front.clone(), back.clone()));
    fs::write(&file, STACK.replace(":-back", ":-other"))?;
    deploy()?;
    assert_eq!(tasks("shop_front")?, front, "only the other one changed");
    assert_ne!(tasks("shop_back")?, back);

    manager.weft_ok(&["stack", "rm", "shop"])?;
    let stacks = manager.weft_ok(&["stack", "ls", "--format", "json"])?;
    assert_eq!(stacks.trim(), "[]");
    let networks = manager.weft_ok(&["network", "ls"])?;
    assert!(!networks.contains("shop_"), "{networks}");
    Ok(())
}

/// Runs a service on the only node with an engine, through crashes of the engine and of the daemon.
fn an_image_is_a_service_like_any_other(
    cluster: &Cluster,
    worker: &Host,
    docker: &mut Docker,
    options: &[&str],
) -> anyhow::Result<()> {
    let manager = cluster.first_manager();
    let create = "service create --name web --image site:1 --pull never --publish 8080:80 --network net --secret \
        pw";
    let create = create.split_whitespace().chain(options.iter().copied());
    manager.weft_ok(&create.collect::<Vec<_>>())?;
    let running = cluster.wait_running("web", 1)?;
    assert_eq!(running[0].1, worker.name(), "only there is an engine");

    // The routing mesh works on every node and preserves the client's address. No inspect output
    // has the secret.
    let client = cluster.client.addr().to_string();
    for node in cluster.nodes() {
        let text = cluster.wait("a page", || page(cluster, node).ok())?;
        assert!(text.contains(&client) && text.contains("hunter2"), "{text}");
    }
    let names = docker.run(&["ps", "--format", "{{.Names}} {{.Image}}"])?;
    let (container, image) = names.trim().split_once(' ').context("no container")?;
    assert!(container.starts_with("web.1.") && image == "site:1", "{names}");
    let described = docker.run(&["inspect", container])?;
    assert!(!described.contains("hunter2"));
    let seen = docker.run(&["exec", container, "cat", "/etc/resolv.conf"])?;
    assert!(seen.contains("nameserver"), "{seen}");
    let logs = manager.weft_ok(&["service", "logs", "web"])?;
    assert!(logs.contains("site is up"), "{logs}");

    // Neither a crash of the engine nor one of the daemon stops the task or starts another.
    let started = docker.run(&["inspect", "-f", "{{.State.StartedAt}}", container])?;
    docker.kill()?;
    assert!(page(cluster, manager)?.contains(&client), "while the engine is away");
    restart_daemon(cluster, worker, docker)?;
    assert!(page(cluster, manager)?.contains(&client), "while both are new");
    docker.start_again(&cluster.rig)?;
    let now = docker.run(&["inspect", "-f", "{{.State.StartedAt}}", container])?;
    assert_eq!(now, started);
    assert_eq!(cluster.wait_running("web", 1)?, running);

    // Data in the image's volume belongs to the slot, not to the task.
    docker.run(&["exec", container, "sh", "-c", "echo kept > /data/kept"])?;
    manager.weft_ok(&["service", "update", "web", "--force"])?;
    let text = cluster.wait("the new task", || page(cluster, manager).ok())?;
    assert!(text.contains("kept"), "{text}");
    assert!(docker.run(&["ps", "--format", "{{.Names}}"])?.trim() != container);
    Ok(())
}

/// A process and a container listen on the node's own ports, as Prometheus exporters do.
fn tasks_share_the_network_of_their_node(cluster: &Cluster, worker: &Host) -> anyhow::Result<()> {
    let manager = cluster.first_manager();
    let create = ["service", "create", "--network", "host", "--constraint", "node.role==worker"];
    let image = "--name site --image site:1 --pull never";
    let program = "--name exporter -- weft whoami --port 8099";
    for (args, path) in [(image, "80/cgi-bin/page"), (program, "8099/")] {
        manager.weft_ok(&[&create[..], &args.split(' ').collect::<Vec<_>>()].concat())?;
        let url = format!("http://{}:{path}", worker.addr());
        cluster.wait(&url, || get_from(&cluster.client, &url).ok())?;
    }
    manager.weft_ok(&["service", "rm", "site", "exporter"])?;
    Ok(())
}

/// Starts a manager and a worker, with the objects that the services in this file need.
fn cluster_with_net(name: &str) -> anyhow::Result<Cluster> {
    let cluster = Cluster::start(name, 1, 1)?.with_short_releases()?;
    let manager = cluster.first_manager();
    let secret = cluster.rig.layout().host_dir("n1").join("secret");
    fs::write(&secret, "hunter2\n")?;
    manager.weft_ok(&["secret", "create", "pw", &secret.display().to_string()])?;
    manager.weft_ok(&["network", "create", "net"])?;
    Ok(cluster)
}

#[test]
fn an_image_is_a_service_like_any_other_and_survives_crashes() -> anyhow::Result<()> {
    let cluster = cluster_with_net("containers")?;
    let worker = &cluster.workers[0];
    let mut docker = Docker::start(&cluster.rig, worker)?;
    let site = [&SITE[..], &[HEALTHCHECK]].concat();
    docker.import("site:1", &[("www/cgi-bin/page", PAGE)], &site)?;
    restart_daemon(&cluster, worker, &docker)?;
    an_image_is_a_service_like_any_other(&cluster, worker, &mut docker, &["--init"])?;

    tasks_share_the_network_of_their_node(&cluster, worker)?;
    a_stack_file_deploys_unchanged(&cluster, &docker)?;
    ordered_stack::is_checked_first_and_waits_for_its_job(&cluster, &docker)?;
    compose_keys::mean_what_they_do_in_compose(&cluster, &docker)?;
    example_stacks::deploy_and_remove(&cluster, &docker)?;
    routed_stack::is_served_under_its_host_name(&cluster, &docker)?;

    // A node that leaves removes its containers, and its entries in Docker's configuration.
    assert!(docker.config()?.contains("oci-runtime"));
    leave_with_data(worker)?;
    assert_eq!(docker.run(&["ps", "-aq"])?, "");
    let left = docker.config()?;
    ensure!(left == "{\"debug\": false}\n", "{left}");
    let firewall = worker.sh(&["iptables", "-S", "FORWARD"])?.stdout;
    ensure!(firewall.contains("DOCKER-USER") && !firewall.contains("weft0"), "{firewall}");
    cluster.down()
}

/// Leaves the cluster, which needs `--force`: `web` has written to the volume of its image.
fn leave_with_data(worker: &Host) -> anyhow::Result<()> {
    let refusal = worker.weft(&["cluster", "leave"])?.combined();
    ensure!(refusal.contains("has the current data of volume web.1."), "{refusal}");
    worker.weft_ok(&["cluster", "leave", "--force"])?;
    Ok(())
}

/// Pushes an image whose page shows `text` to the registry, and removes it from the node.
fn push(docker: &Docker, image: &str, text: &str) -> anyhow::Result<()> {
    let page = format!("#!/bin/sh\necho\necho {text}\n");
    docker.import(image, &[("www/cgi-bin/page", &page)], &SITE)?;
    docker.run(&["push", image])?;
    docker.run(&["rmi", image]).map(drop)
}

/// Stores registry credentials in the cluster.
fn log_in(node: &Host, password: &str) -> anyhow::Result<()> {
    let weft = format!("{} --socket {}", weft_binary()?.display(), node.socket().display());
    let (user, registry) = (ImageRegistry::USER, ImageRegistry::ADDR);
    let line = format!(
        "printf %s {password} | {weft} registry login {registry} --username {user} \
         --password-stdin --no-verify"
    );
    let done = node.sh(&["sh", "-c", &line])?;
    ensure!(done.success(), "{}", done.combined());
    Ok(())
}

/// Waits until a task of a service reports this error.
fn wait_error(cluster: &Cluster, service: &str, args: &str) -> anyhow::Result<()> {
    cluster.wait(args, || {
        cluster
            .query_json(&["service", "ps", service, "--format", "json"])
            .ok()?
            .to_string()
            .contains(args)
            .then_some(())
    })
}

/// Removes the service `late`, and restarts the daemon with a limit that every unused image
/// exceeds. The images of `app` are kept: stopped tasks use them too, and a rollback may need one.
fn unused_images_are_removed_and_rollback_images_kept(
    cluster: &Cluster,
    docker: &Docker,
) -> anyhow::Result<()> {
    let count = || {
        let images = docker.run(&["images", "-q", "--no-trunc"])?;
        anyhow::Ok(distinct(images.lines()).len())
    };
    let (node, before) = (cluster.first_manager(), count()?);
    node.weft_ok(&["service", "rm", "late"])?;
    cluster.wait("the removed service to stop", || {
        let left = docker.run(&["ps", "-aq", "--filter", "name=late"]).ok()?;
        left.is_empty().then_some(())
    })?;
    node.stop_daemon()?;
    let socket = docker.socket().display().to_string();
    node.start_daemon_with(&["--container-engine", &socket, "--image-gc-max-age", "1ms"])?;
    node.wait_ready(cluster.timeout())?;
    cluster.wait("an old image to be removed", || (count().ok()? < before).then_some(()))?;
    assert_eq!(count()?, before - 1);
    Ok(())
}

/// Runs images from a password-protected registry, through moved tags, an outage and a password
/// change.
fn images_come_from_a_private_registry(cluster: &Cluster, docker: &Docker) -> anyhow::Result<()> {
    let node = cluster.first_manager();
    let mut registry = ImageRegistry::start(&cluster.rig, node)?;
    let (addr, first) = (ImageRegistry::ADDR, ImageRegistry::password(0));
    docker.run(&["login", "-u", ImageRegistry::USER, "-p", first, addr])?;
    let tag = |tag: &str| format!("{addr}/team/app:{tag}");
    for (name, text) in [("1", "one"), ("2", "two"), ("late", "late")] {
        push(docker, &tag(name), text)?;
    }
    let create = |name: &str, image: &str| {
        let port = if name == "app" { "8080:80" } else { "8081:80" };
        let line = format!(
            "service create --name {name} --image {image} --publish {port} --init -d \
             --restart-delay 100ms"
        );
        node.weft(&line.split(' ').collect::<Vec<_>>())
    };

    // Without credentials, with wrong ones, and with the right ones.
    let created = create("app", &tag("1"))?;
    assert!(created.combined().contains("requires a login"), "{}", created.combined());
    wait_error(cluster, "app", "requires a login")?;
    log_in(node, "wrong")?;
    wait_error(cluster, "app", "refuses the cluster's login")?;
    log_in(node, first)?;
    cluster.wait_running("app", 1)?;
    assert_eq!(node.weft_ok(&["registry", "ls"])?.trim(), addr);

    // All tasks of a service run the same image, even if its tag moves. An update can resolve the
    // tag again, and a rollback restores the old image.
    let says = |text: &str| {
        cluster.wait(text, || {
            let page = page(cluster, node).ok()?;
            page.contains(text).then_some(())
        })
    };
    node.weft_ok(&["service", "update", "app", "--image", &tag("2")])?;
    says("two")?;
    let running = docker.run(&["ps", "-q"])?;
    push(docker, &tag("2"), "moved")?;
    node.weft_ok(&["service", "scale", "app=2"])?;
    let both = docker.run(&["ps", "-q"])?;
    assert!(both.contains(running.trim()), "{running} is not in {both}");
    let images = docker.run(&["ps", "--format", "{{.Image}}"])?;
    assert_eq!(distinct(images.lines()).len(), 1, "{images}");
    node.weft_ok(&["service", "update", "app", "--image", &tag("2")])?;
    says("moved")?;
    node.weft_ok(&["service", "rollback", "app"])?;
    says("two")?;

    // The registry goes down, and comes back with another password.
    registry.kill()?;
    create("late", &tag("late"))?;
    wait_error(cluster, "late", "cannot be reached")?;
    registry.set_password(1)?;
    registry.start_again(&cluster.rig)?;
    wait_error(cluster, "late", "refuses the cluster's login")?;
    log_in(node, ImageRegistry::password(1))?;
    cluster.wait_running("late", 1)?;

    unused_images_are_removed_and_rollback_images_kept(cluster, docker)?;
    registry.kill()?;
    node.weft_ok(&["service", "rollback", "app"])?;
    says("moved")?;

    // The passwords appear in no inspect output, log or file.
    let containers = docker.run(&["ps", "-q"])?;
    let containers = containers.lines().collect::<Vec<_>>();
    let mut output = docker.run(&[&["inspect"][..], &containers].concat())?;
    output += &fs::read_to_string(cluster.rig.layout().log("n1"))?;
    output += &node.weft_ok(&["service", "inspect", "app", "--format", "json"])?;
    assert!(!output.contains("-password"), "a password is revealed");
    let state = node.state_dir().display().to_string();
    let found = node.sh(&["grep", "-rla", "-e", first, "-e", "second-password", &state])?;
    assert_eq!(found.stdout, "", "a password is on disk");
    node.weft_ok(&["registry", "logout", addr])?;
    assert_eq!(node.weft_ok(&["registry", "ls"])?, "");
    node.weft_ok(&["service", "rm", "app"])?;
    cluster.wait("all containers to stop", || {
        let left = docker.run(&["ps", "-aq"]).ok()?;
        left.is_empty().then_some(())
    })
}

#[test]
fn podman_runs_images_as_docker_does_and_both_come_from_private_registries() -> anyhow::Result<()> {
    let cluster = cluster_with_net("engines")?;
    let worker = &cluster.workers[0];
    let mut podman = Docker::start_podman(&cluster.rig, worker)?;
    podman.import("site:1", &[("www/cgi-bin/page", PAGE)], &SITE)?;
    restart_daemon(&cluster, worker, &podman)?;
    let check = "wget -q -O /dev/null http://127.0.0.1/cgi-bin/page";
    // Podman's init is a separate package, and without it a shell stops only on SIGKILL.
    let healthy = ["--health-cmd", check, "--health-interval", "1s"];
    let healthy = [&healthy[..], &["--stop-signal", "KILL"]].concat();
    an_image_is_a_service_like_any_other(&cluster, worker, &mut podman, &healthy)?;
    leave_with_data(worker)?;
    assert_eq!(podman.run(&["ps", "-aq"])?, "");
    cluster.first_manager().weft_ok(&["service", "rm", "web"])?;

    let docker = Docker::start(&cluster.rig, cluster.first_manager())?;
    restart_daemon(&cluster, cluster.first_manager(), &docker)?;
    images_come_from_a_private_registry(&cluster, &docker)?;
    cluster.down()
}

#[test]
fn a_database_and_a_site_from_images_survive_machine_failures() -> anyhow::Result<()> {
    shop::survives_machine_failures()
}
