//! Makes the files that tests of compatibility open, with the program of a release:
//! `cargo run -p weft-tests --example release -- WEFT tests/released/v2`, on the release's commit, as root.
//!
//! `tests/released/README.md` says what they are.
#![forbid(unsafe_code)]

use anyhow::{Context, bail, ensure};
use prost::Message;
use serde_json::Value;
use std::fs;
use std::net::UdpSocket;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::time::Duration;
use weft_pki::{CertificateChain, PrivateKey, Root, UserIdentity, certificate_request, issue_user};
use weft_proto::time::{Clock, SystemClock};
use weft_rig::{Host, Rig};
use weft_tests::released::{Objects, Release, Script, Shell};
use weft_tests::{CEILING, Cluster, Machines};

/// Longer than any root lives, which bounds what it issues.
const FOR_EVER: Duration = Duration::from_secs(100 * 365 * 24 * 3600);

fn main() -> anyhow::Result<()> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [program, out] = args.as_slice() else {
        bail!("usage: release WEFT DIRECTORY");
    };
    let program = fs::canonicalize(program)?;
    fs::create_dir_all(out)?;
    let release = Release::at(&fs::canonicalize(out)?);
    // `weft doctor` knows the daemon by its name.
    let bin = tempfile::tempdir()?;
    let weft = bin.path().join("weft");
    symlink(program, &weft)?;

    store_cluster(&release, &weft)?;
    store_answers(&release, &weft)?;
    let mut protocol = prost_types::FileDescriptorSet::decode(weft_proto::wire::DESCRIPTORS)?;
    for file in &mut protocol.file {
        file.source_code_info = None;
    }
    fs::write(release.file("protocol.fds"), protocol.encode_to_vec())?;
    Ok(())
}

/// Two managers, a worker, and a worker that is removed again; with everything that people have.
fn store_cluster(release: &Release, weft: &Path) -> anyhow::Result<()> {
    let rig = Rig::new("release", weft)?;
    let hosts = ["n1", "n2", "n3", "n4"].map(|name| rig.host(name));
    let [manager, _, worker, _] = hosts;
    let (manager, worker) = (manager?, worker?);
    // Networks that are not encrypted cannot be made on this node, so that a task of one waits.
    let busy = worker.netns().run(|| UdpSocket::bind("0.0.0.0:4789"))??;
    let cluster = Cluster::found(rig, &Machines::Namespaces, 2, 2, &[])?;
    let root = own_root(&manager)?;
    cluster.node("n4")?.kill_all()?;
    let shell = Shell::new(&manager, weft)?;
    for line in OBJECTS.lines() {
        run(&shell, line)?;
    }
    store_user(release, &shell.dir().join("alice.weft"), &root)?;

    let backup = release.file("cluster.backup");
    manager.weft_ok(&["cluster", "backup", "--force", text(&backup)?])?;
    let objects = Objects::ask(|question| Ok(manager.weft_ok(question)?))?;
    fs::write(release.file("objects.json"), objects.to_text()?)?;

    // From here on certificates end within seconds: whoever opens the directories finds expired ones, today
    // as in years.
    manager.weft_ok(&["cluster", "update", "--cert-ttl", "20s", "--development"])?;
    for host in cluster.nodes().filter(|host| host.name() != "n4") {
        cluster.wait("certificates that end soon", || {
            let info = host.weft_json(&["cluster", "info", "--format", "json"]).ok()?;
            let ends = info["certificate_expires"].as_str()?;
            let ends = chrono::DateTime::parse_from_rfc3339(ends).ok()?;
            let left = ends.timestamp_millis() - SystemClock.timestamp().as_millis();
            (left < 60_000).then_some(())
        })?;
    }
    // A task that its node knows of and has not begun: only such a one is started without a manager.
    run(&shell, WAITING)?;
    cluster.wait("a task that waits for its network", || {
        let tasks = manager.weft_json(&["service", "ps", "cache", "--format", "json"]).ok()?;
        (tasks[0]["state"] == "preparing").then_some(())
    })?;
    worker.stop_daemon()?;
    worker.kill_all()?;
    release.pack("worker.tar.gz", &worker.state_dir())?;
    drop(busy);

    manager.weft_ok(&["cluster", "update", "--cert-ttl", "24h"])?;
    for host in &cluster.managers {
        host.kill_all()?;
    }
    release.pack("manager.tar.gz", &manager.state_dir())?;
    cluster.down()
}

/// Changes to a root whose key is known here, so that a user's certificate can be issued for longer than the
/// product does.
fn own_root(manager: &Host) -> anyhow::Result<Root> {
    let info = manager.weft_json(&["cluster", "info", "--format", "json"])?;
    let id = info["cluster_id"].as_str().context("no cluster")?;
    let root = Root::create(id.parse()?, SystemClock.now())?;
    let (cert, key) = (manager.dir().join("root.crt"), manager.dir().join("root.key"));
    fs::write(&cert, root.cert().to_pem())?;
    fs::write(&key, root.key_pem())?;
    let (cert, key) = (text(&cert)?, text(&key)?);
    manager
        .weft_ok_within(CEILING, &["cluster", "ca", "--rotate", "--cert", cert, "--key", key])?;
    Ok(root)
}

/// What people have in a cluster; each line is one of their commands.
const OBJECTS: &str = "\
weft node rm --force n4
weft node update --label-add disk=ssd n3
weft network create --label team=blue --subnet 10.9.0.0/24 backend
weft network create --opt encrypted=false plain
echo released secret | weft secret create password -
echo released config | weft config create --label team=blue motd -
weft cluster join-token create --role worker --uses 3 --label zone=a --name rack
weft service create --name web --replicas 2 --network backend --publish 8000:8000 --secret password \
    --config motd --label team=blue --env COLOR=red --constraint node.role==manager --update-monitor 1s \
    -- weft whoami
weft service update --env-add COLOR=blue --update-parallelism 0 web
weft service create --name done --mode replicated-job -- true
weft service create --name yearly --mode replicated-job --schedule '30 4 1 1 *' -- true
weft user create alice --role operator --out alice.weft";

/// A task of this service waits until its node can make the network.
const WAITING: &str = "weft service create --detach --name cache --network plain --publish 8001:8000 \
    --constraint node.labels.disk==ssd -- weft whoami";

fn run(shell: &Shell<'_>, line: &str) -> anyhow::Result<()> {
    let (exit, _, stderr) = shell.run(line)?;
    ensure!(exit == 0, "{line}: {stderr}");
    Ok(())
}

/// The product's certificates of people end after 366 days at most. This one ends with the root, after 20 years;
/// all else in the bundle is as it was written.
fn store_user(release: &Release, made: &Path, root: &Root) -> anyhow::Result<()> {
    let mut bundle: Value = serde_json::from_slice(&fs::read(made)?)?;
    let field = |name: &str| bundle[name].as_str().context("no bundle");
    let identity =
        UserIdentity { cluster: field("cluster")?.parse()?, name: field("user")?.parse()? };
    let request = certificate_request(&PrivateKey::from_pem(field("key")?)?)?;
    let chain: CertificateChain =
        issue_user(root, &request, &identity, SystemClock.now(), FOR_EVER)?;
    bundle["certificate"] = Value::from(chain.to_pem());
    fs::write(release.file("alice.weft"), serde_json::to_string_pretty(&bundle)? + "\n")?;
    Ok(())
}

/// What the released program answers on the cluster that its backup makes.
fn store_answers(release: &Release, weft: &Path) -> anyhow::Result<()> {
    let rig = Rig::new("answers", weft)?;
    let host = rig.host("n1")?;
    host.start_daemon()?;
    host.wait_ready(CEILING)?;
    let backup = release.file("cluster.backup");
    let own = host.addr().to_string();
    host.weft_ok(&["cluster", "restore", "--advertise-addr", &own, text(&backup)?])?;
    let commands = fs::read_to_string(release.file("../commands.sh"))?;
    let script = Script::record(&Shell::new(&host, weft)?, &commands)?;
    fs::write(release.file("answers.txt"), script.to_string())?;
    Ok(rig.down()?)
}

fn text(path: &Path) -> anyhow::Result<&str> {
    path.to_str().context("a path in words")
}
