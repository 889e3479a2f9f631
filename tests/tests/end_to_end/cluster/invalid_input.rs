//! Invalid input is rejected with a clear message, and changes nothing.

use serde_json::Value;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;
use weft_rig::{Host, contract};
use weft_tests::Cluster;

/// Returns the manager's state, for comparison.
fn state(cluster: &Cluster) -> anyhow::Result<[Value; 3]> {
    let ask = |what| cluster.first_manager().weft_json(&[what, "ls", "--format", "json"]);
    Ok([ask("node")?, ask("network")?, ask("service")?])
}

/// Checks that the command fails, prints all of these strings, and leaks no internals.
fn rejected(host: &Host, args: &[&str], words: &[&str]) -> anyhow::Result<()> {
    let output = host.weft(args)?;
    let reported = &output.stderr;
    assert!(!output.status.success(), "weft {args:?} was accepted");
    for word in words {
        assert!(reported.contains(word), "weft {args:?} says {reported:?}, without {word:?}");
    }
    for inside in ["panicked", "RUST_BACKTRACE", "Status {", "Os {"] {
        assert!(!reported.contains(inside), "weft {args:?} says {reported:?}");
    }
    Ok(())
}

#[test]
fn invalid_input_is_rejected_with_a_reason_and_changes_nothing() -> anyhow::Result<()> {
    let cluster = Cluster::start("refusals", 1, 1)?;
    let manager = cluster.first_manager();
    manager.weft_ok(&["network", "create", "demo", "--subnet", "10.20.0.0/24"])?;
    cluster.command(
        "service create -d --name web --publish 8080:8000 --replicas 1 -- weft whoami",
        "",
    )?;
    cluster.wait_running("web", 1)?;
    let before = state(&cluster)?;

    let create =
        |extra: &[&'static str]| [&["service", "create"], extra, &["--", "sleep", "1"]].concat();
    rejected(manager, &["network", "create", "n", "--colour", "red"], &["--colour"])?;
    rejected(manager, &["network", "create", "n", "--subnet", "10.30.0.0/99"], &["10.30.0.0/99"])?;
    rejected(manager, &["network", "create", "n", "--subnet", "10.30.0.7/24"], &["10.30.0.0/24"])?;
    rejected(
        manager,
        &["network", "create", "n", "--subnet", "10.20.0.0/16"],
        &["overlaps", "demo"],
    )?;
    rejected(manager, &["network", "create", "demo"], &["demo"])?;
    rejected(manager, &["network", "create", "n", "--opt", "encrypted=perhaps"], &["encrypted"])?;
    rejected(manager, &["network", "create", "not.a.name"], &["not.a.name", "letters, digits"])?;
    rejected(manager, &create(&["--name", "two words"]), &["two words"])?;
    rejected(manager, &create(&["--name", "b", "--publish", "8080:80"]), &["8080", "web"])?;
    rejected(manager, &create(&["--name", "b", "--network", "nowhere"]), &["nowhere"])?;
    rejected(manager, &create(&["--name", "b", "--replicas", "-1"]), &["-1"])?;
    rejected(manager, &create(&["--name", "web"]), &["web"])?;
    rejected(manager, &["service", "rm", "nothing"], &["nothing"])?;
    rejected(manager, &["network", "rm", "nothing"], &["nothing"])?;
    rejected(manager, &["cluster", "init"], &["already"])?;

    assert_eq!(state(&cluster)?, before);
    cluster.down()
}

#[test]
fn invalid_tokens_and_second_joins_are_rejected() -> anyhow::Result<()> {
    let cluster = Cluster::start("tokens", 1, 1)?;
    let other = Cluster::start("tokens2", 1, 0)?;
    let manager = cluster.first_manager();
    let stranger = cluster.rig.host("stranger")?;
    stranger.start_daemon()?;
    stranger.wait_ready(weft_tests::TIMEOUT)?;
    let before = state(&cluster)?;

    let token = manager.weft_ok(&contract::join_token("worker"))?.trim().to_owned();
    let foreign = other.first_manager().weft_ok(&contract::join_token("worker"))?.trim().to_owned();
    let remote = format!("{}:2377", manager.addr());
    let join = |host: &Host, token: &str, args: &[&str]| {
        rejected(host, &["cluster", "join", "--token", token, &remote], args)
    };
    join(&stranger, "swordfish", &["token"])?;
    join(&stranger, &token[..token.len() - 5], &["token"])?;
    join(&stranger, &foreign, &["cluster"])?;
    join(&cluster.workers[0], &token, &["already"])?;
    manager.weft_ok(&["cluster", "join-token", "worker", "--rotate", "-q"])?;
    join(&stranger, &token, &["token"])?;
    // On a node outside of a cluster and on a worker, the error explains what to do.
    rejected(&stranger, &["node", "ls"], &["weft cluster join"])?;
    rejected(&cluster.workers[0], &["node", "ls"], &["not a manager", &remote])?;

    assert_eq!(state(&cluster)?, before);
    other.down()?;
    cluster.down()
}

#[test]
fn garbage_on_the_control_port_does_no_harm() -> anyhow::Result<()> {
    let cluster = Cluster::start("garbage", 1, 0)?;
    let manager = cluster.first_manager();
    let addr = std::net::SocketAddr::from((manager.addr(), 2377));
    let responses = cluster.client.netns().run(|| -> std::io::Result<Vec<usize>> {
        [&b"GET / HTTP/1.1\r\n\r\n"[..], &[0xff; 4096], b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", b""]
            .into_iter()
            .map(|garbage| {
                let mut stream = TcpStream::connect_timeout(&addr, Duration::from_secs(3))?;
                stream.set_read_timeout(Some(Duration::from_secs(10)))?;
                stream.write_all(garbage)?;
                stream.shutdown(std::net::Shutdown::Write)?;
                let mut response = Vec::new();
                // A reset is as acceptable as a TLS alert.
                Ok(stream.read_to_end(&mut response).unwrap_or(0))
            })
            .collect()
    })??;
    assert!(responses.iter().all(|len| *len < 64), "{responses:?}");
    manager.weft_ok(&["network", "create", "still-here"])?;
    cluster.down()
}
