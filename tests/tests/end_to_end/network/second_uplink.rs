//! Follows the manual's recipe for a node that routes by source address.

use anyhow::Context;
use weft_tests::Cluster;

const GUIDE: &str = include_str!("../../../../docs/guides/published-ports.md");

/// Adds an uplink with a client behind it, to which only table 100 has a route.
const UPLINK: &str = "unshare -n sleep 99 >/dev/null 2>&1 & trap 'kill $!' EXIT
    while [ $(readlink /proc/$!/ns/net) = $(readlink /proc/self/ns/net) ]; do sleep 0.1; done
    ip link add second type veth peer name far netns $!
    ip addr add 198.51.100.7/24 dev second; ip link set second up
    nsenter -t $! -n sh -ec 'ip addr add 198.51.100.1/24 dev far; ip addr add 203.0.113.9 dev far; ip link set far up'
    ip route add default via 198.51.100.1 table 100; ip rule add from 198.51.100.7 table 100
    call() { nsenter -t $! -n curl -fsS -m $1 --interface 203.0.113.9 http://198.51.100.7:8000/; }";

#[test]
fn replies_leave_by_the_second_uplink_with_the_rules_of_the_manual() -> anyhow::Result<()> {
    let recipe = GUIDE.split("```").find(|block| block.contains("ip rule add fwmark"));
    let recipe = recipe.context("the guide has no recipe")?;
    let cluster = Cluster::start("uplink", 1, 0)?;
    let node = cluster.first_manager();
    cluster.command("service create -d --name web -p 8000:8000 -- weft whoami", "")?;
    cluster.wait_for_responses(cluster.nodes(), 8000)?;

    let seen =
        node.sh_ok(&["sh", "-ec", &format!("{UPLINK}\ncall 1 || echo lost\n{recipe}\ncall 20")])?;

    assert!(seen.starts_with("lost") && seen.contains("203.0.113.9"), "{seen}");
    cluster.down()
}
