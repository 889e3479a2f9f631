//! What scripts and monitors of 0.4.0 rely on holds in generation 1 of the defaults, which an upgraded
//! cluster has. `weft status` is checked with the problem that it lists.

use anyhow::ensure;
use weft_proto::defaults::HEALTH_PORT;
use weft_rig::contract;
use weft_tests::{Cluster, Docker};

const SLEEP: &str = "--update-monitor 1ms --stop-grace-period 1ms -- sleep 9999";

fn start(name: &str, workers: usize) -> anyhow::Result<Cluster> {
    let cluster = Cluster::start(name, 1, workers)?;
    cluster.command("cluster update --defaults 1", "")?;
    Ok(cluster)
}

/// Creates a service with a volume of its own name on a node, and writes to that.
fn create_with_data(cluster: &Cluster, name: &str, node: &str) -> anyhow::Result<()> {
    cluster.command(
        &format!(
            "service create --name {name} --constraint node.hostname=={node} \
             --mount source={name},target=/data {SLEEP}"
        ),
        "",
    )?;
    cluster
        .command(&format!("exec {name}.1 -- sh -c"), &format!("echo rows of {name} >/data/rows"))?;
    cluster.wait("the report of the data", || {
        let volume = cluster.command(&format!("volume inspect {name} --format json"), "").ok()?;
        volume.contains("\"current\"").then_some(())
    })
}

#[test]
fn another_volume_needs_no_force_and_the_warning_names_the_old_one() -> anyhow::Result<()> {
    let cluster = start("firstvol", 0)?;
    create_with_data(&cluster, "db", "n1")?;
    let mount = |volume: &str| {
        let mount = format!("source={volume},target=/data");
        cluster.first_manager().weft(&["service", "update", "--mount-add", &mount, "db"])
    };
    let changed = mount("fresh")?;
    ensure!(changed.success() && changed.stderr.contains("volume db"), "{}", changed.combined());

    cluster.command("cluster update --defaults 2", "")?;
    let refused = mount("db")?;
    ensure!(!refused.success() && refused.stderr.contains("--force"), "{}", refused.combined());
    cluster.command("service update --force --mount-add source=db,target=/data db", "")?;
    assert_eq!(cluster.command("exec db.1 -- cat /data/rows", "")?.trim(), "rows of db");
    cluster.down()
}

#[test]
fn nodes_with_unused_data_leave_with_a_warning_and_keep_it() -> anyhow::Result<()> {
    let cluster = start("firstgone", 2)?;
    let (leaver, lost) = (cluster.node("n2")?, cluster.node("n3")?);
    create_with_data(&cluster, "left", "n2")?;
    create_with_data(&cluster, "lost", "n3")?;
    cluster.command("backup target add vault node://n2", "")?;
    cluster.command("volume backup lost", "")?;
    cluster.command("service rm left lost", "")?;
    // The files with that name, or below a directory of snapshots.
    let files = || {
        let state = leaver.state_dir().display().to_string();
        let find =
            format!("find {state} -type f '(' -name rows -o -path '*/snapshots/*' ')' | sort");
        leaver.sh_ok(&["sh", "-c", &find])
    };
    let before = files()?;
    ensure!(before.contains("rows") && before.contains("snapshots"), "{before}");

    let left = leaver.weft(&["cluster", "leave"])?;
    let is_named = left.stderr.contains("left") && left.stderr.contains("vault");
    ensure!(left.success() && is_named, "{}", left.combined());
    assert_eq!(files()?, before);

    cluster.power_off(lost)?;
    cluster.wait("n3 to be down", || {
        let nodes = cluster.query_json(&["node", "ls", "--format", "json"]).ok()?;
        let mut states =
            contract::rows(&nodes).iter().map(|it| contract::word(it, &["status", "state"]));
        states.any(|state| state == "down").then_some(())
    })?;
    let removed = cluster.first_manager().weft(&["node", "rm", "n3"])?;
    ensure!(removed.success() && removed.stderr.contains("lost"), "{}", removed.combined());
    cluster.down()
}

#[test]
fn a_node_without_the_ingress_label_is_ready() -> anyhow::Result<()> {
    let cluster = start("firstready", 1)?;
    let other = cluster.node("n2")?;
    cluster.command(
        "service create --name web -p 8000:8000 --update-monitor 1ms -- weft whoami",
        "",
    )?;
    cluster.wait_for_responses(cluster.nodes(), 8000)?;
    cluster.command("node update --label-add weft.ingress=true n1", "")?;
    cluster.command("cluster update --ingress-nodes labeled", "")?;
    cluster.wait("n2 to close the port", || cluster.get(other, 8000).err())?;
    let url = format!("http://{}:{HEALTH_PORT}/readyz", other.addr());
    let readyz = || cluster.client.sh_ok(&["curl", "-sm9", "-w%{http_code}", &url]);
    assert_eq!(readyz()?, "ready\n200");

    cluster.command("cluster update --defaults 2", "")?;
    cluster.wait("status 503", || readyz().ok()?.ends_with("503").then_some(()))?;
    cluster.down()
}

#[test]
fn the_log_files_of_a_container_stay_within_its_max_size() -> anyhow::Result<()> {
    const MAX_SIZE: u64 = 100_000;
    let cluster = start("firstlogs", 0)?;
    let node = cluster.first_manager();
    let engine = Docker::start(&cluster.rig, node)?;
    engine.import("box:1", &[], &["ENV PATH=/bin"])?;
    node.stop_daemon()?;
    node.start_daemon_with(&["--container-engine", &engine.socket().display().to_string()])?;
    node.wait_ready(cluster.timeout())?;
    cluster.command(
        &format!(
            "service create -d --name loud --image box:1 --pull never --stop-signal KILL \
             --log-driver json-file --log-opt max-size={MAX_SIZE} -- sh -c"
        ),
        "seq 10000; echo done; sleep 9999",
    )?;
    let container = cluster.wait("the last line", || {
        let id =
            engine.run(&["ps", "-q", "--no-trunc", "--filter", "label=weft.service=loud"]).ok()?;
        let last = engine.run(&["logs", "--tail", "1", id.trim()]).ok()?;
        last.contains("done").then(|| id.trim().to_owned())
    })?;
    let mut bytes = 0;
    for file in std::fs::read_dir(Docker::data_dir(node).join("containers").join(container))? {
        let file = file?;
        if file.file_name().to_string_lossy().contains("json.log") {
            bytes += file.metadata()?.len();
        }
    }
    // Docker starts another file once a line has crossed the limit.
    ensure!((1..MAX_SIZE + 500).contains(&bytes), "{bytes} bytes");
    drop(engine);
    cluster.down()
}
