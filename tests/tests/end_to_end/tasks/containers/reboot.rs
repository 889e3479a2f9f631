//! A `VOLUME` of an image counts as data when a node reboots without a quorum.

use super::{PAGE, SITE, restart_daemon, start_daemon};
use anyhow::ensure;
use weft_rig::poll;
use weft_tests::{Cluster, Docker, get_from};

#[test]
fn after_a_reboot_a_container_with_a_volume_of_its_image_waits_for_a_quorum() -> anyhow::Result<()>
{
    let cluster = Cluster::start("imageguard", 2, 1)?;
    let (second, worker) = (&cluster.managers[1], &cluster.workers[0]);
    let mut docker = Docker::start(&cluster.rig, worker)?;
    docker.import("site:1", &[("www/cgi-bin/page", PAGE)], &SITE)?;
    restart_daemon(&cluster, worker, &docker)?;
    let create = "service create --image site:1 --pull never --stop-grace-period 1ms --name";
    cluster.command(&format!("{create} db -p 8001:80"), "")?;
    cluster.command(
        &format!("{create} web -p 8002:80 --container-label weft.data.ignore=/data"),
        "",
    )?;
    let page = |port: u16| {
        get_from(&cluster.client, &format!("http://{}:{port}/cgi-bin/page", worker.addr())).ok()
    };

    cluster.power_off(second)?;
    cluster.wait("the loss of the quorum", || cluster.command("service ls", "").err())?;
    cluster.power_off(worker)?;
    worker.heal()?;
    docker.boot(&cluster.rig)?;
    start_daemon(&cluster, worker, &docker)?;
    cluster.wait("the service without data", || page(8002))?;
    let started = poll::until(std::time::Duration::from_secs(5), || page(8001));
    ensure!(started.is_none(), "a task with data has started");

    cluster.power_on(second)?;
    cluster.wait("the service with data", || page(8001))?;
    cluster.down()
}
