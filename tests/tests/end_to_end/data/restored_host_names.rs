//! Restores data that is named after its host, as RabbitMQ's is, for a service with another host name.

use weft_tests::Cluster;

#[test]
fn restored_data_brings_its_host_name_or_the_restore_names_it() -> anyhow::Result<()> {
    let cluster = Cluster::start("renamed", 1, 0)?;
    let weft = |line: &str| -> anyhow::Result<String> {
        let output = cluster.first_manager().weft(&Vec::from_iter(line.split_whitespace()))?;
        anyhow::ensure!(output.success(), "{line}: {}", output.combined());
        Ok(output.combined())
    };
    let create = |options: &str| {
        weft(&format!(
            "service create --name queue --update-monitor 1ms --stop-grace-period 1ms \
             --mount source=mail,target=/data {options} -- sleep 999"
        ))
    };
    weft("backup target add local node://n1")?;
    weft("backup target update local --default=false")?;
    create("--label weft.default-hostname={{.Task.Name}}")?;
    weft("exec queue -- cp /etc/passwd /data")?;
    weft("volume backup mail --to local")?;
    weft("service rm queue")?;
    cluster.wait("an unused volume", || weft("volume rm --purge mail").ok())?;
    cluster.wait("a new volume", || weft("volume create mail").ok())?;
    // An empty volume would otherwise count as one that is about to get its backup.
    create("--label weft.default-hostname=")?;
    assert_eq!(weft("exec queue -- hostname")?, "queue-1");

    let restored = weft("volume restore mail")?;

    assert!(restored.contains("\"hostname: queue.1\""), "{restored}");
    weft("service rm queue")?;
    create("")?;
    assert_eq!(weft("exec queue -- hostname")?, "queue.1");
    cluster.down()
}
