//! What a task writes to a `VOLUME` of its image below a mount is the data of that mount.

use super::commands::{add_directory_target, refused, run, wait_running_on};
use super::containers::Machine;
use std::fs;
use std::os::unix::fs::symlink;
use weft_rig::{Host, Rig};
use weft_tests::{Cluster, Docker};

const FILES: [(&str, &str); 3] = [
    ("bin/idle", "#!/bin/sh\ntrap exit TERM\nwhile :; do sleep 0.1; done\n"),
    ("srv/index", "of the site"),
    ("srv/app/themes/plain", "of the image"),
];

/// The image has files in one `VOLUME`, and not even a directory for the other.
const IMAGE: [&str; 5] = [
    r#"CMD ["/bin/idle"]"#,
    "ENV PATH=/bin",
    "USER 1000:1000",
    "VOLUME /srv/app/themes",
    "VOLUME /srv/app/uploads",
];

const STACK: &str = r#"
services:
  web:
    image: cms:1
    pull_policy: never
    volumes: ["files:/srv"]
volumes: {files: {}}
"#;

type StartEngine = fn(&Rig, &Host) -> anyhow::Result<Docker>;

fn machine<'a>(
    cluster: &'a Cluster,
    node: &'a Host,
    start: StartEngine,
) -> anyhow::Result<Machine<'a>> {
    let machine = Machine::with_engine(cluster, node, start(&cluster.rig, node)?)?;
    machine.docker.import("cms:1", &FILES, &IMAGE)?;
    Ok(machine)
}

fn sh(cluster: &Cluster, service: &str, script: &str) -> anyhow::Result<String> {
    Ok(cluster.first_manager().weft_ok(&["exec", service, "sh", "-c", script])?)
}

fn uploads_stay_with_their_volume(name: &str, start: StartEngine) -> anyhow::Result<()> {
    let cluster = &Cluster::start(name, 1, 1)?.with_short_releases()?;
    let worker = machine(cluster, &cluster.workers[0], start)?;
    add_directory_target(cluster)?;
    let file = cluster.client.dir().join("compose.yaml");
    fs::write(&file, STACK)?;
    let deploy = format!("stack deploy -c {} cms", file.display());
    let upload = || sh(cluster, "cms_web", "cat /srv/app/uploads/a");

    run(cluster, &deploy)?;
    let shipped = sh(cluster, "cms_web", "cat /srv/index /srv/app/themes/plain")?;
    assert_eq!(shipped, "of the siteof the image");
    sh(cluster, "cms_web", "echo first > /srv/app/uploads/a")?;
    let copy = cluster.client.dir().join("copy");
    let container = worker.docker.run(&["ps", "-q"])?;
    let source = format!("{}:/srv/app/uploads/a", container.trim());
    worker.docker.run(&["cp", &source, &copy.display().to_string()])?;
    assert_eq!(fs::read_to_string(copy)?, "first\n");

    run(cluster, "stack rm cms")?;
    run(cluster, &deploy)?;
    assert_eq!(upload()?, "first\n", "a new service has it");

    run(cluster, "volume backup cms_files")?;
    sh(cluster, "cms_web", "echo second > /srv/app/uploads/a")?;
    run(cluster, "volume restore cms_files --force")?;
    cluster.wait("the upload of the backup", || upload().ok().filter(|it| it == "first\n"))?;

    let _manager = machine(cluster, cluster.first_manager(), start)?;
    run(cluster, "volume move cms_files n1")?;
    wait_running_on(cluster, "cms_web", cluster.first_manager())?;
    assert_eq!(upload()?, "first\n", "it has moved along");
    Ok(())
}

#[test]
fn with_docker_they_return_with_the_volume_and_are_in_its_backups() -> anyhow::Result<()> {
    uploads_stay_with_their_volume("vnest-d", Docker::start)
}

#[test]
fn with_podman_they_return_with_the_volume_and_are_in_its_backups() -> anyhow::Result<()> {
    uploads_stay_with_their_volume("vnest-p", Docker::start_podman)
}

#[test]
fn a_bind_mount_gets_them_too_and_no_link_leads_out_of_it() -> anyhow::Result<()> {
    let cluster = Cluster::start("vnest-b", 1, 1)?;
    let node = &cluster.workers[0];
    let _machine = machine(&cluster, node, Docker::start)?;
    let create = |name: &str, mount: &str| {
        format!(
            "service create --name {name} --image cms:1 --pull never --restart-condition none \
             --mount {mount},target=/srv"
        )
    };
    let [site, linked, private] = ["site", "linked", "private"].map(|it| node.dir().join(it));
    for dir in [&site, &linked, &private] {
        fs::create_dir(dir)?;
    }

    run(&cluster, &create("web", &format!("type=bind,source={}", site.display())))?;
    sh(&cluster, "web", "echo first > /srv/app/uploads/a")?;
    assert_eq!(fs::read_to_string(site.join("app/uploads/a"))?, "first\n");
    assert_eq!(fs::read_to_string(site.join("app/themes/plain"))?, "of the image");

    symlink(&private, linked.join("app"))?;
    let through_link = create("link", &format!("type=bind,source={}", linked.display()));
    refused(&cluster, &through_link, "app is not a directory")?;
    assert_eq!(fs::read_dir(private)?.count(), 0);

    // Like NFS, it is mounted only for its containers.
    let unreachable = "source=ram,volume-opt=type=tmpfs,volume-opt=device=tmpfs";
    refused(&cluster, &create("ram", unreachable), "mount a volume exactly there")?;
    cluster.down()
}
