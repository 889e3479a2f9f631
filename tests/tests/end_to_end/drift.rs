//! Other programs work on the same machine, and take away what is not theirs.

use weft_tests::Cluster;

#[test]
fn what_another_program_takes_away_is_made_again_and_the_node_says_so() -> anyhow::Result<()> {
    let cluster = Cluster::start("drift", 1, 1)?;
    let founder = cluster.founder();
    let there = format!("node.hostname=={}", cluster.workers[0].name());
    let service = ["service", "create", "--name", "web", "--publish", "8000:8000"];
    let place = ["--constraint", &there, "--", "weft", "whoami"];
    founder.weft_ok(&[&service[..], &place].concat())?;
    cluster.wait_answers(cluster.nodes(), 8000)?;
    let repairs = || -> Option<u64> {
        let node = cluster.ask(&["node", "inspect", founder.name()]).ok()?;
        node[0]["description"]["repairs"].as_u64()
    };
    assert_eq!(repairs(), Some(0), "what the daemon does itself is no repair");

    let namespace = |name: &str| format!("--net={}/netns/{name}", founder.run_dir().display());
    let (ingress, tunnel) = (namespace("ingress"), namespace("encryption"));
    let thefts: [(&[&str], &str); 6] = [
        (&["nft", "flush", "ruleset"], "nftables table weft"),
        (&["ip", "link", "del", "weft0"], "link weft0"),
        (&["ip", "route", "flush", "dev", "weft0"], "route to"),
        (
            // On a busy machine what was on the link may be missed before the link itself.
            &["nsenter", &ingress, "ip", "link", "del", "vxi"],
            "namespace=ingress",
        ),
        (&["nsenter", &ingress, "nft", "flush", "ruleset"], "nftables table weft"),
        (&["nsenter", &tunnel, "nft", "flush", "ruleset"], "nftables table weft"),
    ];
    for (theft, named) in thefts {
        let before = repairs();
        let said = founder.log().len();
        let output = founder.sh(theft)?;
        assert!(output.success(), "{theft:?}: {}", output.said());
        cluster
            .wait(&format!("a repair after {theft:?}"), || (repairs() > before).then_some(()))?;
        cluster.wait_answers(cluster.nodes(), 8000)?;
        let log = founder.log();
        let told = log[said..].lines().any(|line| {
            line.contains("another program deleted network configuration") && line.contains(named)
        });
        assert!(told, "{theft:?}: {}", &log[said..]);
    }
    cluster.down()
}
