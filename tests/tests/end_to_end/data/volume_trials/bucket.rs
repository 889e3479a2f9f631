//! Destroys all machines of a cluster, and restores it on new ones from a real S3 server.

use super::database::Database;
use super::{JOB_TIMEOUT, weft};
use anyhow::{Context, ensure};
use serde_json::json;
use std::fs::{self, File};
use std::path::Path;
use std::process::Command;
use weft_rig::{Host, Output, contract};
use weft_tests::{Cluster, distinct, get_from};

const LOCATION: &str = "s3://backups/prod";
const ACCESS_KEY: &str = "trial";
const SECRET_KEY: &str = "secret-of-the-bucket";
const PASSWORD: &str = "secret-of-the-service";
const ROWS: u64 = 1000;

/// A digest of every balance.
const ACCOUNTS: &str =
    "select md5(string_agg(aid || ':' || abalance, ',' order by aid)) from pgbench_accounts";

pub(super) fn run(cluster: &mut Cluster, weed: &Path) -> anyhow::Result<()> {
    let bucket = Bucket::start(cluster, weed)?;
    let accounts = deploy(cluster)?;
    let services = service_ids(cluster)?;
    let add = format!("backup target add offsite {LOCATION}");
    let added = bucket.weft(cluster.first_manager(), &add, SECRET_KEY)?;
    ensure!(added.success(), "{}", added.combined());
    let key = added.stdout.trim();
    weft(cluster, "volume update db --label-add weft.backup.to=offsite")?;
    weft(cluster, "volume backup db")?;
    weft(cluster, "cluster backup --to offsite")?;

    for host in std::mem::take(&mut cluster.managers) {
        cluster.rig.cut_power(&host)?;
        weft_rig::mounts::unmount_below(&host.state_dir())?;
        fs::remove_dir_all(host.state_dir())?;
    }

    let first = new_machine(cluster, "new1")?;
    fails_with(&bucket.restore(&first, key, "wrong")?, &["credentials", "signature"])?;
    fails_with(&bucket.restore(&first, &mistyped(key)?, SECRET_KEY)?, &["recovery key"])?;
    let restored = bucket.restore(&first, key, SECRET_KEY)?;
    ensure!(restored.success(), "{}", restored.combined());
    cluster.managers.push(first.clone());
    for name in ["new2", "new3"] {
        cluster.join(name, "manager", &first)?;
    }
    cluster.wait_for_nodes(3)?;
    cluster.wait_for_voters(3)?;

    ensure!(service_ids(cluster)? == services, "{}", weft(cluster, "service ls")?);
    let database = Database::connect(cluster, "db", 5432)?;
    database.check(&(1..=ROWS).collect::<Vec<_>>())?;
    ensure!(database.query(ACCOUNTS)? == accounts, "the balances have changed");
    for (task, _) in cluster.wait_running("web", 3)? {
        let secret = cluster.in_task_ok(&task, &["cat", "/run/secrets/password"])?;
        ensure!(secret == PASSWORD, "{task} has the secret {secret:?}");
    }

    weft(cluster, "backup target update offsite --resume")?;
    weft(cluster, "volume backup db")?;
    bucket.host.kill_all()?;
    let unreachable = ["connection refused", "cannot reach"];
    fails_with(&bucket.restore(&new_machine(cluster, "new4")?, key, SECRET_KEY)?, &unreachable)?;
    fails_with(&first.weft(&["volume", "backup", "db"])?, &unreachable)
}

/// Creates a database, and a stateless service with a secret. Returns the digest of the balances.
fn deploy(cluster: &Cluster) -> anyhow::Result<String> {
    let file = cluster.client.dir().join("password");
    fs::write(&file, PASSWORD)?;
    weft(cluster, &format!("secret create password {}", file.display()))?;
    weft(cluster, "service create --name web --replicas 3 --secret password -- sleep infinity")?;
    let database = Database::create(cluster, "db", 5432, "")?;
    database.fill(1)?;
    database.query(&format!("insert into inserted select generate_series(1, {ROWS})"))?;
    database.query(ACCOUNTS)
}

fn service_ids(cluster: &Cluster) -> anyhow::Result<Vec<String>> {
    Ok(distinct(weft(cluster, "service ls -q")?.lines().map(str::to_owned)))
}

fn new_machine(cluster: &Cluster, name: &str) -> anyhow::Result<Host> {
    let host = cluster.rig.host(name)?;
    host.start_daemon()?;
    host.wait_ready(cluster.timeout())?;
    Ok(host)
}

/// Changes one digit, so that the key keeps its format.
fn mistyped(key: &str) -> anyhow::Result<String> {
    let at = key.rfind(|c: char| c.is_ascii_digit()).context("a recovery key without digits")?;
    let other = if key[at..].starts_with('2') { '3' } else { '2' };
    Ok(format!("{}{other}{}", &key[..at], &key[at + 1..]))
}

/// Checks that a command failed, and named the cause in one of these ways.
fn fails_with(output: &Output, causes: &[&str]) -> anyhow::Result<()> {
    println!("{}", output.stderr.trim());
    let error = output.stderr.to_lowercase();
    let is_clear = causes.iter().any(|cause| error.contains(*cause)) && !error.contains(SECRET_KEY);
    ensure!(!output.success() && is_clear, "expected one of {causes:?}: {}", output.combined());
    Ok(())
}

/// SeaweedFS on a host of its own.
struct Bucket {
    host: Host,
}

impl Bucket {
    fn start(cluster: &Cluster, weed: &Path) -> anyhow::Result<Self> {
        let host = cluster.rig.host("s3")?;
        let (dir, addr) = (host.state_dir(), host.addr());
        // Servers find each other through sockets in /tmp, even across network namespaces.
        host.mount_private(&dir.join("tmp"), Path::new("/tmp"))?;
        let identity = json!({
            "name": "weft",
            "credentials": [{"accessKey": ACCESS_KEY, "secretKey": SECRET_KEY}],
            "actions": ["Admin", "Read", "Write", "List"],
        });
        fs::write(dir.join("s3.json"), json!({"identities": [identity]}).to_string())?;
        let log = File::create(dir.join("weed.log"))?;
        let mut server = Command::new(weed);
        server
            .args(["server", "-s3", "-volume.max=100", "-master.telemetry=false"])
            .arg(format!("-ip={addr}"))
            .arg(format!("-dir={}", dir.display()))
            .arg(format!("-s3.config={}", dir.join("s3.json").display()))
            .stdout(log.try_clone()?)
            .stderr(log);
        // It ends with its host.
        drop(host.spawn(&mut server)?.with_context(|| format!("start {}", weed.display()))?);
        let ready = cluster.wait("SeaweedFS", || {
            // It accepts requests long before it can store anything.
            let assigned = get_from(&host, &format!("http://{addr}:9333/dir/assign")).ok()?;
            let s3 = host.sh(&["curl", "-s", &format!("http://{addr}:8333/")]).ok()?;
            (assigned.contains("fid") && s3.success()).then_some(())
        });
        ready.with_context(|| fs::read_to_string(dir.join("weed.log")).unwrap_or_default())?;
        Ok(Bucket { host })
    }

    /// Runs a command line with the bucket's endpoint, and its credentials on standard input.
    fn weft(&self, host: &Host, line: &str, secret_key: &str) -> anyhow::Result<Output> {
        let credentials =
            format!("AWS_ACCESS_KEY_ID={ACCESS_KEY}\nAWS_SECRET_ACCESS_KEY={secret_key}");
        let mut command = Command::new("sh");
        command
            .args(["-c", r#"echo "$0" | "$@""#, &credentials])
            .arg(weft_tests::weft_binary()?)
            .args(contract::socket_option(&host.socket()))
            .args(line.split_whitespace())
            .arg("--credentials-stdin")
            .args(["--endpoint", &format!("http://{}:8333", self.host.addr())]);
        Ok(host.run_within(JOB_TIMEOUT, command)?)
    }

    fn restore(&self, host: &Host, key: &str, secret_key: &str) -> anyhow::Result<Output> {
        let file = host.dir().join("recovery.key");
        fs::write(&file, key)?;
        let (file, addr) = (file.display(), host.addr());
        let line =
            format!("cluster restore --from {LOCATION} --key-file {file} --advertise-addr {addr}");
        self.weft(host, &line, secret_key)
    }
}
