//! A small change to an image with a large base.

use super::{DOCKERFILE, Laptop, add_engine, wait_for_page};
use anyhow::ensure;
use std::fs::{self, File};
use std::io::{self, Read};
use weft_tests::{Cluster, Docker};

/// Large enough that the client takes single layers from the engine.
const BASE_BYTES: u64 = 40 << 20;

#[test]
fn an_edit_does_not_export_the_base() -> anyhow::Result<()> {
    let cluster = Cluster::start("base", 1, 0)?.with_short_releases()?;
    let node = cluster.first_manager().clone();
    let _engine = add_engine(&cluster, &node, Docker::start)?;
    let builder = Docker::start(&cluster.rig, &cluster.client)?;
    let laptop = Laptop::new(&cluster.client, &cluster, &builder)?;
    let path = |name: &str| laptop.station.path(name);
    io::copy(&mut File::open("/dev/urandom")?.take(BASE_BYTES), &mut File::create(path("base"))?)?;
    fs::write(path("Dockerfile"), DOCKERFILE.replace("COPY busybox", "COPY base /\nCOPY busybox"))?;
    laptop.deploy_ok("one", "3 of 3 layers were new")?;
    wait_for_page(&cluster, &node, "one")?;

    // From here on the engine cannot save, and records what it says about each layer of a push.
    let script = format!(
        "#!/bin/sh\n[ $1 != save ] || exit 1\n[ $1 != push ] || exec >>'{}'\nexec docker -H unix://{} \"$@\"\n",
        path("pushes").display(),
        builder.socket().display()
    );
    fs::write(path("engine"), script)?;
    laptop.deploy_ok("two", "1 of 3 layers were new")?;
    wait_for_page(&cluster, &node, "two")?;
    let pushes = fs::read_to_string(path("pushes"))?;
    ensure!(pushes.to_lowercase().contains("already exists"), "{pushes}");
    let names = builder.run(&["images", "--digests"])?;
    ensure!(names.contains("shop_web") && !names.contains("127.0.0.1"), "{names}");
    drop(laptop);
    cluster.down()
}
