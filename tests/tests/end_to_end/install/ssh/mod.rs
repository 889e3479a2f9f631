//! `weft node add` and contexts, through a real sshd on each host. The daemons are running already,
//! since hosts share this machine's files; `first_evening` covers the installation.

mod first_evening;
pub(crate) mod laptop;

use anyhow::ensure;
use laptop::{Laptop, generate_key, write_script};
use serde_json::Value;
use std::fs;
use std::process::{Command, Stdio};
use weft_rig::{Host, Rig};
use weft_tests::{TIMEOUT, weft_binary};

/// The release does not exist, so nothing is installed on this machine even if a daemon has died.
pub(crate) const ADD: &str = "weft node add --no-engine --from ./nothing";

/// Starts a host with a daemon and sshd, and returns it with its public host key.
fn server(rig: &Rig, laptop: &Laptop, name: &str) -> anyhow::Result<(Host, String)> {
    let host = rig.host(name)?;
    host.start_daemon()?;
    let host_key = start_sshd(rig, laptop, &host)?;
    host.wait_ready(TIMEOUT)?;
    laptop.name(&host)?;
    Ok((host, host_key))
}

/// Starts an sshd that accepts the laptop's key, and returns its public host key.
pub(crate) fn start_sshd(rig: &Rig, laptop: &Laptop, host: &Host) -> anyhow::Result<String> {
    let dir = host.dir();
    fs::create_dir_all(dir.join("bin"))?;
    wrap_weft(host, "")?;
    let host_key = generate_key(&dir.join("host_key"))?;
    fs::write(dir.join("authorized_keys"), laptop.public_key()?)?;
    let (addr, socket, files) = (host.addr(), host.socket(), dir.display());
    let config = format!(
        "ListenAddress {addr}\nHostKey \"{files}/host_key\"\nPidFile none\nStrictModes no\n\
         AuthorizedKeysFile \"{files}/authorized_keys\"\nPermitUserRC no\n\
         SetEnv \"HOME={files}\" \"PATH={files}/bin:/usr/bin:/bin\" \"WEFT_SOCKET={}\"\n",
        socket.display()
    );
    fs::write(dir.join("sshd_config"), config)?;
    // Its service would create this directory.
    fs::create_dir_all("/run/sshd")?;
    let mut sshd = Command::new("/usr/sbin/sshd");
    sshd.arg("-f").arg(dir.join("sshd_config")).arg("-E").arg(dir.join("sshd.log"));
    let status = host.spawn(sshd.stdout(Stdio::null()).stderr(Stdio::null()))??.wait()?;
    ensure!(status.success(), "sshd: {}", fs::read_to_string(dir.join("sshd.log"))?);
    rig.wait_for("sshd", TIMEOUT, || {
        let log = fs::read_to_string(dir.join("sshd.log")).ok()?;
        log.contains("Server listening").then_some(())
    })?;
    Ok(host_key)
}

fn known_server(rig: &Rig, laptop: &Laptop, name: &str) -> anyhow::Result<Host> {
    let (host, key) = server(rig, laptop, name)?;
    laptop.trust(&host, &key)?;
    Ok(host)
}

/// Puts `weft` on the `PATH` of SSH sessions, behind some lines of shell.
fn wrap_weft(host: &Host, before: &str) -> anyhow::Result<()> {
    let script = format!("{before}\nexec '{}' \"$@\"", weft_binary()?.display());
    write_script(&host.dir().join("bin/weft"), &script)
}

/// Replaces the rules of a host's firewall.
fn firewall(host: &Host, rules: &str) -> anyhow::Result<()> {
    let script = format!(
        "table inet wall; delete table inet wall; \
         table inet wall {{ chain input {{ type filter hook input priority 0; {rules} }}; }}"
    );
    let output = host.sh(&["nft", &script])?;
    ensure!(output.success(), "{}", output.combined());
    Ok(())
}

fn roles(laptop: &Laptop) -> anyhow::Result<Vec<String>> {
    let output = laptop.run(0, "weft node ls --format '{{.Hostname}} {{.role}} {{.status}}'")?;
    let mut lines: Vec<String> = output.lines().map(str::to_owned).collect();
    lines.sort();
    Ok(lines)
}

#[test]
fn one_command_makes_a_cluster_whose_context_outlives_a_manager() -> anyhow::Result<()> {
    let rig = Rig::new("ssh-add", &weft_binary()?)?;
    let laptop = Laptop::new(rig.client()?, &weft_binary()?)?;
    let servers = ["n1", "n2", "n3", "n4"].map(|name| known_server(&rig, &laptop, name));
    let servers = servers.into_iter().collect::<Result<Vec<_>, _>>()?;
    // Startup files of shells may print anything.
    fs::write(servers[0].dir().join(".bashrc"), "printf 'Welcome\\nto n1'")?;

    let add = format!("{ADD} --acme-email ops@a.test root@n1 root@n2 root@n3 root@n4");
    laptop.expect(0, &add, &["All ports between the nodes are open", "context, default"])?;
    let expected = ["n1 manager ready", "n2 manager ready", "n3 manager ready", "n4 worker ready"];
    assert_eq!(roles(&laptop)?, expected);
    assert_eq!(laptop.run(0, "weft cluster join-token ls -q")?, "");

    let state = || -> anyhow::Result<_> {
        let info: Value = serde_json::from_str(&laptop.run(0, "weft cluster info --format json")?)?;
        let lists = laptop.run(0, "weft node ls -q; weft context ls --format json")?;
        Ok((info["cluster"]["http"]["acme_email"].clone(), lists))
    };
    let before = state()?;
    assert_eq!(before.0, "ops@a.test");
    assert_eq!(laptop.run(0, &add)?.matches("already a member").count(), 4);
    assert_eq!(state()?, before);

    laptop.expect(1, "weft cluster leave --force", &["context default is a whole cluster"])?;
    laptop.expect(1, "weft user renew", &["no certificate to renew"])?;
    laptop.expect(1, "weft context export default out", &["no certificate to export"])?;
    laptop.expect(0, "weft docker node ls", &["n4"])?;
    laptop.expect(0, "weft node upgrade root@n4", &["already runs", "no destination is known"])?;

    // The worker is skipped. A command that is running when its manager stops moves to the next.
    laptop.run(0, "weft context create prod ssh://root@n4 ssh://root@n1 ssh://root@n2")?;
    let own = "weft --context prod node inspect self --format '{{.description.hostname}}'";
    assert_eq!(laptop.run(0, own)?, "n1\n");
    let mut serve = laptop.shell("exec weft --context prod docker --listen docker.sock");
    let mut serving = laptop.host.spawn(serve.stdout(Stdio::null()))??;
    let name = "docker -H unix://$HOME/docker.sock info --format '{{.Name}}'";
    let answers = |node: &str| laptop.run(0, name).ok().filter(|output| output.trim() == node);
    rig.wait_for("an answer of n1", TIMEOUT, || answers("n1"))?;
    servers[0].stop_daemon()?;
    rig.wait_for("an answer of n2", TIMEOUT, || answers("n2"))?;
    serving.kill()?;
    serving.wait()?;
    Ok(rig.down()?)
}

#[test]
fn each_failure_is_explained_and_a_second_run_finishes_the_work() -> anyhow::Result<()> {
    let rig = Rig::new("ssh-fail", &weft_binary()?)?;
    let laptop = Laptop::new(rig.client()?, &weft_binary()?)?;
    let (n1, n2) = (known_server(&rig, &laptop, "n1")?, known_server(&rig, &laptop, "n2")?);
    let (n3, key_of_n3) = server(&rig, &laptop, "n3")?;

    // The hosts share this machine's users, so a user who is not root is only acted.
    let bin = n2.dir().join("bin");
    write_script(&bin.join("id"), "echo 1000")?;
    write_script(&bin.join("sudo"), "echo 'sudo: a password is required' >&2; exit 1")?;
    let twice = format!("root@{}", n1.addr());
    let failures = [
        "no-such-user@n1: the login was refused",
        "root@n2: sudo asks for a password",
        "root@n3: its host key is not known",
        "it is the same machine as root@n1",
        "root@n1: created the cluster",
    ];
    laptop.expect(
        1,
        &format!("{ADD} no-such-user@n1 root@n2 root@n3 root@n1 {twice}"),
        &failures,
    )?;
    write_script(&bin.join("sudo"), r#"shift; exec "$@""#)?;
    laptop.trust(&n3, &key_of_n3)?;

    let joining = n2.dir().join("joining");
    wrap_weft(&n2, &format!("[ \"$2\" != join ] || exec sleep infinity >'{}'", joining.display()))?;
    let output = laptop.interrupt(&format!("{ADD} root@n2"), || {
        Ok(rig.wait_for("the join", TIMEOUT, || joining.exists().then_some(()))?)
    })?;
    assert!(output.ends_with("Interrupted: run the same command again to finish\n"), "{output}");
    wrap_weft(&n2, "")?;

    // Without its context, the cluster is found on the machines.
    laptop.run(0, "weft context rm default")?;
    firewall(&n1, &format!("ip saddr {} tcp dport 2377 drop;", n3.addr()))?;
    firewall(&n2, "udp dport 51840 drop;")?;
    let [a1, a2, a3] = [&n1, &n2, &n3].map(Host::addr);
    let add = format!("{ADD} --role worker root@n2 root@n3 root@n1");
    let tcp = format!("root@n3: cannot join: port 2377/tcp is closed from n3 ({a3}) to n1 ({a1})");
    let udp = format!("port 51840/udp is closed from n1 ({a1}) to n2 ({a2})");
    let silent = format!("no manager answers through WireGuard ({a1}): open 51840/udp");
    let output = laptop.expect(1, &add, &[&tcp, &udp, &silent, "root@n2: joined as a worker"])?;
    assert_eq!(output.matches("is closed from").count(), 2, "{output}");
    firewall(&n1, "")?;
    firewall(&n2, "")?;

    laptop.expect(0, &format!("{ADD} --context other root@n3"), &["created the cluster"])?;
    laptop.run(0, "weft context use default")?;
    laptop.expect(1, &add, &["root@n3: it is a member of another cluster"])?;
    n3.weft_ok(&["cluster", "leave", "--force"])?;
    laptop.expect(0, &add, &["All ports between the nodes are open"])?;
    assert_eq!(roles(&laptop)?, ["n1 manager ready", "n2 worker ready", "n3 worker ready"]);

    n1.stop_daemon()?;
    laptop.expect(
        1,
        &add,
        &["cannot reach the cluster of context default", "nothing was changed"],
    )?;
    Ok(rig.down()?)
}
