//! A project that comes from Docker Compose loses nothing to its first deployments.

use super::commands::{run, said, words};
use super::containers::Machine;
use super::ownership::import_idle_image;
use std::fs;
use std::path::Path;
use weft_tests::{Cluster, Docker};

fn project(dir: &Path, mount: &str) -> anyhow::Result<String> {
    fs::create_dir_all(dir)?;
    let file = dir.join("compose.yaml");
    let service = format!("{{image: 'idle:1', pull_policy: never, volumes: ['{mount}']}}");
    fs::write(&file, format!("services: {{app: {service}}}\nvolumes: {{data: }}\n"))?;
    Ok(format!("stack deploy -c {} shop", file.display()))
}

fn waits_for_the_old_container(cluster: &Cluster, docker: Docker) -> anyhow::Result<()> {
    let node = &cluster.workers[0];
    let machine = Machine::with_engine(cluster, node, docker)?;
    let docker = &machine.docker;
    import_idle_image(docker)?;
    let directory = node.dir().join("pgdata");
    fs::create_dir(&directory)?;
    let directory = directory.display().to_string();

    for (theirs, ours) in [("shop_data", "data"), (directory.as_str(), directory.as_str())] {
        let start = |name: &str, access: &str| {
            docker.run(&words(&format!(
                "run -d --name {name} --network none --label com.docker.compose.project=shop \
                 --ulimit nofile=1024 --ulimit nproc=4096 -v {theirs}:/data:{access} idle:1"
            )))
        };
        start("shop-db-1", "rw")?;
        start("reader", "ro")?;
        let deploy = project(&cluster.client.dir().join("shop"), &format!("{ours}:/data"))?;
        // The client runs on another machine than the container.
        let (dry_run, warning) = (format!("{deploy} --dry-run"), "while container shop-db-1 still");
        cluster
            .wait("the dry run to name the container", || said(cluster, &dry_run, warning).ok())?;
        said(cluster, &format!("{deploy} --detach"), warning)?;
        let shown = cluster.wait("the task to name the container", || {
            let shown = run(cluster, "service ps --no-trunc shop_app").ok()?;
            shown.contains("container shop-db-1 still writes to").then_some(shown)
        })?;
        assert!(shown.contains("`docker compose -p shop down` on n2"), "{shown}");
        assert_eq!(docker.run(&["ps", "-q", "--filter", "name=shop_app"])?.trim(), "");

        docker.run(&["exec", "shop-db-1", "sh", "-c", "echo paid > /data/order"])?;
        docker.run(&["rm", "-f", "shop-db-1"])?;
        let order =
            cluster.wait("the task", || run(cluster, "exec shop_app cat /data/order").ok())?;
        assert_eq!(order, "paid\n");
        docker.run(&["rm", "-f", "reader"])?;
        run(cluster, "stack rm shop")?;
    }
    Ok(())
}

#[test]
fn a_task_waits_for_a_container_of_docker_that_writes_to_its_data() -> anyhow::Result<()> {
    let cluster = Cluster::start("vwriter-d", 1, 1)?.with_short_releases()?;
    waits_for_the_old_container(&cluster, Docker::start(&cluster.rig, &cluster.workers[0])?)?;
    cluster.down()
}

#[test]
fn a_task_waits_for_a_container_of_podman_that_writes_to_its_data() -> anyhow::Result<()> {
    let cluster = Cluster::start("vwriter-p", 1, 1)?.with_short_releases()?;
    waits_for_the_old_container(
        &cluster,
        Docker::start_podman(&cluster.rig, &cluster.workers[0])?,
    )?;
    cluster.down()
}

#[test]
fn a_deployment_from_another_checkout_leaves_the_uploads_alone() -> anyhow::Result<()> {
    let cluster = Cluster::start("vuploads", 1, 1)?.with_short_releases()?;
    let machine = Machine::start(&cluster, &cluster.workers[0])?;
    import_idle_image(&machine.docker)?;
    let checkout = |name: &str, uploads: &[&str]| {
        let dir = cluster.client.dir().join(name);
        fs::create_dir_all(dir.join("uploads"))?;
        fs::write(dir.join(".gitignore"), "/uploads/*\n!.gitkeep\n")?;
        fs::write(dir.join("uploads/.gitkeep"), "")?;
        for upload in uploads {
            fs::write(dir.join("uploads").join(upload), upload)?;
        }
        project(&dir, "./uploads:/up")
    };
    run(&cluster, &checkout("server", &["a.pdf", "b.pdf"])?)?;
    said(&cluster, &checkout("laptop", &["test.png"])?, "is not sent")?;
    run(&cluster, &checkout("pipeline", &[])?)?;
    assert_eq!(run(&cluster, "exec shop_app ls /up")?, "a.pdf\nb.pdf\n");
    cluster.down()
}

#[test]
fn uploads_in_a_shipped_directory_outlive_other_checkouts_and_the_stack() -> anyhow::Result<()> {
    let cluster = Cluster::start("vshipped", 1, 1)?.with_short_releases()?;
    let machine = Machine::start(&cluster, &cluster.workers[0])?;
    import_idle_image(&machine.docker)?;
    let checkout = |name: &str, ignored: &str, files: &[&str]| -> anyhow::Result<String> {
        let dir = cluster.client.dir().join(name);
        fs::create_dir_all(dir.join("app/uploads"))?;
        fs::write(dir.join(".gitignore"), ignored)?;
        for file in files {
            // That word makes the directory a secret, which no client can read back.
            fs::write(dir.join("app").join(file), format!("{name} password\n"))?;
        }
        project(&dir, "./app:/app")
    };
    let has_code_of = |name: &str| -> anyhow::Result<()> {
        assert_eq!(run(&cluster, "exec shop_app cat /app/index")?, format!("{name} password\n"));
        assert_eq!(run(&cluster, "exec shop_app ls /app")?, "index\nuploads\n");
        assert_eq!(run(&cluster, "exec shop_app ls /app/uploads")?, "a.pdf\n");
        Ok(())
    };
    // Without a rule, the upload is deployed like code.
    run(&cluster, &checkout("server", "", &["index", "old", "uploads/a.pdf"])?)?;

    let laptop = checkout("laptop", "/app/uploads/*", &["index", "uploads/test.png"])?;
    let preview = cluster.first_manager().weft(&words(&format!("{laptop} --dry-run")))?.stderr;
    assert!(!preview.contains("is up to date"), "{preview}");
    for deploy in [format!("{laptop} --dry-run"), laptop.clone()] {
        said(&cluster, &deploy, "unless a task has changed them: \"old\"\n")?;
    }
    has_code_of("laptop")?;
    said(&cluster, &laptop, "is up to date")?;

    run(&cluster, "stack rm shop")?;
    run(&cluster, &checkout("pipeline", "/app/uploads/*", &["index"])?)?;
    has_code_of("pipeline")?;
    cluster.down()
}
