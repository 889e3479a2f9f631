//! The image cache, and followed tags, with a registry that only the manager can reach.

use super::{add_engine, images, wait_for_page};
use anyhow::ensure;
use std::fs;
use weft_tests::{Cluster, Docker, ImageRegistry};

#[test]
fn a_worker_gets_a_registrys_image_from_the_cache_and_follows_its_tag() -> anyhow::Result<()> {
    let cluster = Cluster::start("imagecache", 1, 1)?;
    let (manager, worker) = (cluster.first_manager(), &cluster.workers[0]);
    let docker = add_engine(&cluster, manager, Docker::start)?;
    let _engine = add_engine(&cluster, worker, Docker::start)?;
    let _registry = ImageRegistry::start(&cluster.rig, manager)?;
    let (user, password) = (ImageRegistry::USER, ImageRegistry::password(0));
    docker.run(&["login", "-u", user, "-p", password, ImageRegistry::ADDR])?;
    let name = format!("{}/web:stable", ImageRegistry::ADDR);
    let publish = |page: &str| {
        docker.import(
            &name,
            &[("www/index.html", page)],
            &[r#"CMD ["httpd", "-f", "-h", "/www"]"#, "ENV PATH=/bin"],
        )?;
        docker.run(&["push", &name])
    };
    let requests = |start: &str| {
        let log = fs::read_to_string(manager.dir().join("registry/log")).unwrap_or_default();
        // Without those of the manager's Docker, which pushes, and resolves tags.
        let own = log.lines().filter(|line| !line.contains("\"docker/"));
        own.filter(|line| line.contains(start) && line.contains("\" 200 ")).count()
    };
    publish("one")?;
    ImageRegistry::log_in(manager)?;
    manager.weft_ok(&["cluster", "update", "--image-cache", "true"])?;

    let create = format!(
        "service create --name shop_web --image {name} --replicas 2 --publish 8080:80 --follow-tag 5s \
         --stop-signal KILL --update-monitor 100ms --constraint node.role==worker"
    );
    manager.weft_ok(&create.split_whitespace().collect::<Vec<_>>())?;
    wait_for_page(&cluster, worker, "one")?;
    assert_eq!(requests("\"GET /v2/web/blobs/"), 2, "one config and one layer");
    assert_eq!(images(&cluster)?[0]["cached"], true);

    let (checks, pulls) =
        (requests("\"HEAD /v2/web/manifests/"), requests("\"GET /v2/web/manifests/"));
    cluster.wait("a check", || (requests("\"HEAD /v2/web/manifests/") > checks).then_some(()))?;
    assert_eq!(requests("\"GET /v2/web/manifests/"), pulls);
    publish("two")?;
    wait_for_page(&cluster, worker, "two")?;
    let audit = manager.weft_ok(&["audit"])?;
    ensure!(audit.contains("follow-tag") && audit.contains("web:stable is now sha256:"), "{audit}");
    cluster.down()
}
