//! One node is behind a path that drops large packets silently.

use anyhow::ensure;
use weft_tests::Cluster;

const SIZE: usize = 300_000;

#[test]
fn status_names_the_path_and_downloads_work_once_its_node_has_the_smaller_mtu() -> anyhow::Result<()>
{
    let cluster = Cluster::start("smallmtu", 1, 2)?;
    let narrow = cluster.node("n3")?;
    let server = format!(
        "printf 'HTTP/1.0 200 OK\\r\\n\\r\\n' >/tmp/page; head -c {SIZE} /dev/zero >>/tmp/page
        exec socat TCP-LISTEN:80,fork SYSTEM:'sed -n /^.$/q; cat /tmp/page'"
    );
    let create = "service create --name big -p 8000:80 --constraint node.hostname==n2 -- sh -c";
    cluster.command(create, &server)?;
    let download = || cluster.get(narrow, 8000).ok().filter(|page| page.len() == SIZE);
    cluster.wait("a download", download)?;

    // A veth pair would carry many datagrams as one packet.
    for node in cluster.nodes() {
        node.sh_ok(&["ip", "link", "set", "eth0", "gso_max_segs", "1"])?;
    }
    // Only between the nodes, so that the client's link does not limit the segments.
    let chain =
        "type filter hook prerouting priority -500; ip protocol udp meta length > 1450 drop;";
    narrow.sh_ok(&["nft", &format!("table inet path {{ chain in {{ {chain} }}; }}")])?;
    let status = || Some(cluster.first_manager().weft(&["status"]).ok()?.stdout);
    let problem =
        cluster.wait("the problem", || status().filter(|it| it.contains("large packets")))?;
    ensure!(problem.contains("n3") && problem.contains("every node"), "{problem}");

    // As the manual says: 15 bytes less, for the padding of the kernel's WireGuard.
    narrow.sh_ok(&["ip", "link", "set", "eth0", "mtu", "1435"])?;
    cluster.wait("a download with the smaller MTU", download)?;

    for node in cluster.nodes() {
        node.sh_ok(&["ip", "link", "set", "eth0", "mtu", "1450"])?;
    }
    cluster.wait("the end of the problem", || status().filter(|it| it.contains("no problems")))?;
    cluster.wait("a download", download)?;
    cluster.down()
}
