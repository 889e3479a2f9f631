//! Configuration drift: other programs on the machine delete Weft's network configuration.

use weft_tests::Cluster;

#[test]
fn forwarding_that_another_program_turns_off_is_turned_on_and_logged() -> anyhow::Result<()> {
    let cluster = Cluster::start("forward", 1, 0)?;
    let node = cluster.first_manager();
    let service = "service create --name web --publish 8000:8000 -- weft whoami";
    node.weft_ok(&Vec::from_iter(service.split(' ')))?;
    for name in ["net.ipv4.ip_forward", "net.ipv4.conf.weft0.route_localnet"] {
        let logged = node.log().len();
        node.sh_ok(&["sysctl", "-w", &format!("{name}=0")])?;
        let is_repair =
            |line: &str| line.contains("raised a kernel setting") && line.contains(name);
        cluster.wait(name, || node.log()[logged..].lines().any(is_repair).then_some(()))?;
        cluster.wait_for_responses(cluster.nodes(), 8000)?;
    }

    node.sh_ok(&["sysctl", "-w", "net.ipv4.conf.eth0.forwarding=0"])?;
    let said = node.weft(&["doctor"])?.combined();
    assert!(said.contains("sysctl -w net/ipv4/conf/eth0/forwarding=1"), "{said}");

    node.stop_daemon()?;
    node.sh_ok(&["sysctl", "-w", "net.ipv4.ip_forward=0"])?;
    let said = node.weft(&["doctor"])?.combined();
    assert!(said.contains("sysctl -w net.ipv4.ip_forward=1"), "{said}");
    cluster.down()
}

#[test]
fn configuration_that_another_program_deletes_is_restored_and_logged() -> anyhow::Result<()> {
    let cluster = Cluster::start("drift", 1, 1)?;
    let first_manager = cluster.first_manager();
    let there = format!("node.hostname=={}", cluster.workers[0].name());
    let service = ["service", "create", "--name", "web", "--publish", "8000:8000"];
    let place = ["--constraint", &there, "--", "weft", "whoami"];
    first_manager.weft_ok(&[&service[..], &place].concat())?;
    cluster.wait_for_responses(cluster.nodes(), 8000)?;
    let repairs = || -> Option<u64> {
        let node = cluster.query_json(&["node", "inspect", first_manager.name()]).ok()?;
        node[0]["description"]["repairs"].as_u64()
    };
    assert_eq!(repairs(), Some(0), "what the daemon does itself is no repair");

    let namespace =
        |name: &str| format!("--net={}/netns/{name}", first_manager.run_dir().display());
    let (ingress, tunnel) = (namespace("ingress"), namespace("encryption"));
    let thefts: [(&[&str], &str); 6] = [
        (&["nft", "flush", "ruleset"], "nftables table weft"),
        (&["ip", "link", "del", "weft0"], "link weft0"),
        (&["ip", "route", "flush", "dev", "weft0"], "route to"),
        (
            // On a busy machine, the daemon may notice the link's missing entries before the
            // missing link.
            &["nsenter", &ingress, "ip", "link", "del", "vxi"],
            "namespace=ingress",
        ),
        (&["nsenter", &ingress, "nft", "flush", "ruleset"], "nftables table weft"),
        (&["nsenter", &tunnel, "nft", "flush", "ruleset"], "nftables table weft"),
    ];
    for (theft, named) in thefts {
        let before = repairs();
        let log_lines = first_manager.log().len();
        let output = first_manager.sh(theft)?;
        assert!(output.success(), "{theft:?}: {}", output.combined());
        cluster
            .wait(&format!("a repair after {theft:?}"), || (repairs() > before).then_some(()))?;
        cluster.wait_for_responses(cluster.nodes(), 8000)?;
        let log = first_manager.log();
        let told = log[log_lines..].lines().any(|line| {
            line.contains("another program deleted network configuration") && line.contains(named)
        });
        assert!(told, "{theft:?}: {}", &log[log_lines..]);
    }
    cluster.down()
}

#[test]
fn a_busy_connection_to_a_published_port_survives_flushes_of_the_ruleset() -> anyhow::Result<()> {
    let cluster = Cluster::start("flush", 1, 1)?;
    let node = cluster.first_manager();
    let create = "service create --name echo -p 7000:7 --constraint node.role==worker";
    cluster.command(&format!("{create} -- socat TCP-LISTEN:7,fork EXEC:cat"), "")?;
    let connect = format!("socat - TCP:{}:7000", node.addr());
    cluster.wait("an echo", || {
        let echo = cluster.client.sh_ok(&["sh", "-c", &format!("echo hello | {connect}")]);
        echo.ok().filter(|it| it == "hello\n")
    })?;

    let (echoes, stop) = (cluster.client.dir().join("echoes"), cluster.client.dir().join("stop"));
    let lines = || std::fs::read_to_string(&echoes).unwrap_or_default().lines().count();
    let talk = format!(
        "until [ -e {} ]; do echo x; sleep 0.01; done | {connect} >{}",
        stop.display(),
        echoes.display()
    );
    // It ends with the rig.
    drop(cluster.client.spawn(std::process::Command::new("sh").args(["-c", &talk]))??);
    for flush in 0..4 {
        let before = lines();
        cluster.wait(&format!("echoes after {flush} flushes"), || {
            (lines() > before + 20).then_some(())
        })?;
        node.sh_ok(&["nft", "flush ruleset"])?;
        cluster.wait("the repair", || node.sh_ok(&["nft", "list table inet weft"]).ok())?;
    }
    std::fs::write(stop, "")?;
    cluster.down()
}
