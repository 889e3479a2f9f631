//! HTTP routing: what labels refer to in other stacks and in the settings of the cluster.

use anyhow::{Context, ensure};
use weft_tests::{Cluster, http_request};

const PORT: &str = "traefik.http.services.s.loadbalancer.server.port=8000";

/// Creates `weft whoami` as a service of a stack, and waits until it is served.
fn create(cluster: &Cluster, stack: &str, name: &str, labels: &[&str]) -> anyhow::Result<()> {
    let (name, stack) = (format!("{stack}_{name}"), format!("weft.stack={stack}"));
    let mut args = vec!["service", "create", "--name", &name, "--label", &stack];
    args.extend(labels.iter().flat_map(|label| ["--label", label]));
    args.extend(["--", "weft", "whoami"]);
    cluster.first_manager().weft_ok(&args)?;
    Ok(())
}

fn status(cluster: &Cluster, path: &str) -> anyhow::Result<u16> {
    let url = format!("http://shop.example.com{path}");
    Ok(http_request(&cluster.client, cluster.first_manager(), &url, &[])?.status)
}

#[test]
fn a_route_is_guarded_by_another_stack_and_by_the_cluster() -> anyhow::Result<()> {
    let cluster = Cluster::start("shared", 1, 0)?;
    let manager = cluster.first_manager();
    let near = format!("near=http:{}/32", cluster.client.addr());
    let mut update = vec!["cluster", "update"];
    update.extend([
        "--http-entrypoint-add",
        &near,
        "--http-entrypoint-add",
        "far=http:10.99.0.0/24",
    ]);
    update.extend(["--http-middleware-add", "mark.headers.customrequestheaders.X-Mark=shared"]);
    manager.weft_ok(&update)?;
    let info = manager.weft_ok(&["cluster", "info"])?;
    ensure!(info.contains("mark@file (headers)") && info.contains(&near), "{info}");

    // `weft whoami` responds to /health with 200, and to /slow without a number with 400.
    create(&cluster, "auth", "login", &[])?;
    let definitions = [
        "traefik.http.middlewares.yes.forwardauth.address=http://login:8000/health",
        "traefik.http.middlewares.no.forwardauth.address=http://login:8000/slow",
    ];
    create(&cluster, "auth", "rules", &definitions)?;
    let routers = [
        "traefik.enable=true",
        PORT,
        "traefik.http.routers.all.rule=Host(`shop.example.com`)",
        "traefik.http.routers.all.entrypoints=near",
        "traefik.http.routers.in.rule=Host(`shop.example.com`) && PathPrefix(`/in`)",
        "traefik.http.routers.in.middlewares=yes@swarm,mark@file",
        "traefik.http.routers.out.rule=Host(`shop.example.com`) && PathPrefix(`/out`)",
        "traefik.http.routers.out.middlewares=no@docker",
        "traefik.http.routers.far.rule=Host(`far.example.com`)",
        "traefik.http.routers.far.entrypoints=far",
    ];
    create(&cluster, "shop", "web", &routers)?;
    let page = http_request(&cluster.client, manager, "http://shop.example.com/in", &[])?;
    ensure!(page.status == 200 && page.header("x-mark") == Some("shared"), "{}", page.text);
    assert_eq!((status(&cluster, "/")?, status(&cluster, "/out")?), (200, 400));
    let far = http_request(&cluster.client, manager, "http://far.example.com/", &[])?;
    ensure!([403, 404].contains(&far.status), "{}", far.text);
    let routes = manager.weft_ok(&["route", "ls"])?;
    ensure!(!routes.contains("not served"), "{routes}");

    let removed = manager.weft(&["service", "rm", "auth_rules"])?.combined();
    ensure!(removed.contains("service shop_web can no longer use"), "{removed}");
    let refused = || matches!(status(&cluster, "/in"), Ok(403 | 503)).then_some(());
    weft_rig::poll::until(cluster.timeout(), refused).context("the guarded path is not refused")?;
    assert_eq!(status(&cluster, "/")?, 200);
    cluster.down()
}
