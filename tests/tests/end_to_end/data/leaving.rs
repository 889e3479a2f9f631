//! What stays on a machine that leaves its cluster.

use weft_tests::Cluster;

#[test]
fn leaving_deletes_the_data_of_a_removed_volume_and_keeps_other_volumes() -> anyhow::Result<()> {
    let cluster = Cluster::start("leftdata", 1, 0)?;
    let node = cluster.first_manager();
    let weft = |line: &str| node.weft_ok(&Vec::from_iter(line.split_whitespace()));
    weft(
        "service create --name db --stop-grace-period 1ms --mount source=old,target=/old \
         --mount source=new,target=/new -- sleep 999",
    )?;
    weft("exec db -- cp /etc/passwd /old/removed-file")?;
    weft("exec db -- cp /etc/passwd /new/kept-file")?;
    weft("service rm db")?;
    cluster.wait("an unused volume", || weft("volume rm old").ok())?;
    cluster.wait("its data to be kept", || {
        weft("volume ls --removed").ok().filter(|listed| listed.contains("old@"))
    })?;
    let volumes = node.state_dir().join("volumes").display().to_string();
    let files = || node.sh_ok(&["find", &volumes, "-name", "*-file"]);
    assert!(files()?.contains("removed-file"));

    weft("cluster leave --force")?;

    assert_eq!(files()?.trim(), format!("{volumes}/new/data/kept-file"));
    cluster.down()
}
