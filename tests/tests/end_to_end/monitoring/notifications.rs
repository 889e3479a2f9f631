//! Notifications, with a mock receiver on the rig's client host.

use anyhow::{Context, ensure};
use serde_json::Value;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use weft_rig::Host;
use weft_tests::Cluster;

const SERVICES: usize = 30;
/// The secret part of the receiver's URL.
const TOKEN: &str = "hunter2";

#[derive(Default)]
struct Inbox {
    /// The status line of its responses, and any headers; `None`: it accepts messages.
    refusal: Option<&'static str>,
    accepted: Vec<Value>,
    refused: Vec<Value>,
}

/// A receiver that ends with the test's process.
#[derive(Clone, Default)]
struct MockReceiver(Arc<Mutex<Inbox>>);

impl MockReceiver {
    fn start(host: &Host) -> anyhow::Result<(MockReceiver, SocketAddr)> {
        let listener = host.netns().run(|| TcpListener::bind((host.addr(), 0)))??;
        let (mock, addr) = (MockReceiver::default(), listener.local_addr()?);
        let serving = mock.clone();
        std::thread::spawn(move || {
            listener.incoming().flatten().for_each(|stream| drop(serving.respond(&stream)));
        });
        Ok((mock, addr))
    }

    fn inbox(&self) -> MutexGuard<'_, Inbox> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn respond(&self, mut stream: &TcpStream) -> anyhow::Result<()> {
        let message = read_message(stream)?;
        let refusal = self.inbox().refusal;
        // The disk of the machine that runs the test may really be full.
        if message["cause"] != "disk-full" {
            let mut inbox = self.inbox();
            let list = if refusal.is_some() { &mut inbox.refused } else { &mut inbox.accepted };
            list.push(message);
        }
        let status = refusal.unwrap_or("200 OK");
        Ok(write!(stream, "HTTP/1.1 {status}\r\nContent-Length: 0\r\n\r\n")?)
    }

    fn titles(&self) -> Vec<String> {
        let title = |message: &Value| message["title"].as_str().unwrap_or_default().to_owned();
        self.inbox().accepted.iter().map(title).collect()
    }
}

pub(super) fn read_message(stream: &TcpStream) -> anyhow::Result<Value> {
    let mut reader = BufReader::new(stream);
    let lines = reader.by_ref().lines().map_while(Result::ok);
    let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
    let length = head.iter().find_map(|line| line.strip_prefix("content-length: "));
    let mut body = vec![0; length.context("no length")?.parse()?];
    reader.read_exact(&mut body)?;
    Ok(serde_json::from_slice(&body)?)
}

fn weft(cluster: &Cluster, command: &str) -> anyhow::Result<String> {
    let args: Vec<_> = command.split_whitespace().collect();
    Ok(cluster.first_manager().weft_ok(&args)?)
}

/// Kills the leader, and starts it again once another manager leads: before it counts as down.
fn replace_leader(cluster: &Cluster) -> anyhow::Result<()> {
    let old = cluster.leader()?;
    old.kill_daemon()?;
    let other = cluster.managers.iter().find(|it| it.name() != old.name()).context("no other")?;
    cluster
        .wait("another leader", || other.weft_json(&["notify", "ls", "--format", "json"]).ok())?;
    old.start_daemon()?;
    Ok(old.wait_ready(cluster.timeout())?)
}

fn wait_for_listing(
    cluster: &Cluster,
    what: &str,
    check: impl Fn(&Value) -> bool,
) -> anyhow::Result<()> {
    cluster.wait(what, || {
        let listed = cluster.query_json(&["notify", "ls", "--format", "json"]).ok()?;
        check(&listed[0]).then_some(())
    })
}

#[test]
fn a_dead_node_is_one_message_across_leaders_and_a_receiver_that_is_away_gets_the_next_later()
-> anyhow::Result<()> {
    let cluster = Cluster::start("notify", 3, 1)?;
    let worker = cluster.node("n4")?;
    for n in 0..SERVICES {
        let options = "--detach --constraint node.role==worker";
        weft(&cluster, &format!("service create --name s{n} {options} -- sleep 1000"))?;
    }
    for n in 0..SERVICES {
        cluster.wait_running(&format!("s{n}"), 1)?;
    }
    let (mock, addr) = MockReceiver::start(&cluster.client)?;
    weft(&cluster, &format!("notify add ops http://{addr}/{TOKEN} --development-delay 2s"))?;

    mock.inbox().refusal = Some("307 Temporary Redirect\r\nLocation: /elsewhere");
    let redirected = cluster.first_manager().weft(&["notify", "test", "ops"])?;
    let mut shown = redirected.combined();
    ensure!(!redirected.success() && shown.contains("redirects are not followed"), "{shown}");
    assert_eq!(std::mem::take(&mut *mock.inbox()).refused.len(), 1);
    weft(&cluster, "notify test ops")?;

    cluster.rig.cut_power(worker)?;
    replace_leader(&cluster)?;
    cluster.wait("a message about the node", || (mock.titles().len() > 1).then_some(()))?;
    wait_for_listing(&cluster, "the record of its delivery", |ops| ops["waiting"] == 0)?;
    replace_leader(&cluster)?;

    mock.inbox().refusal = Some("503 Service Unavailable");
    worker.heal()?;
    worker.start_daemon()?;
    wait_for_listing(&cluster, "the error in the list", |ops| {
        ops["error"].as_str().is_some_and(|error| error.contains("503"))
    })?;
    let doctor = cluster.wait("doctor's warning", || {
        let doctor = cluster.first_manager().weft(&["doctor"]).ok()?.combined();
        doctor.contains("Receiver ops gets no notifications").then_some(doctor)
    })?;
    shown.push_str(&doctor);
    for command in ["notify ls", "notify ls --format json", "secret ls", "audit"] {
        shown.push_str(&weft(&cluster, command)?);
    }
    shown.push_str(&cluster.rig.log_tails());
    ensure!(!shown.contains(TOKEN), "{shown}");
    mock.inbox().refusal = None;
    wait_for_listing(&cluster, "an empty outbox", |ops| ops["waiting"] == 0 && ops["error"] == "")?;

    let titles = ["Test of receiver ops", "Node n4 is down", "Resolved: Node n4 is down"];
    assert_eq!(mock.titles(), titles);
    let Inbox { accepted, refused, .. } = std::mem::take(&mut *mock.inbox());
    let text = accepted[1]["text"].as_str().context("no text")?;
    ensure!(text.contains(&format!("{SERVICES} services lack tasks")), "{text}");
    assert_eq!(refused.first(), accepted.last(), "a retry is the same message");
    weft(&cluster, "notify rm ops")?;
    cluster.down()
}

#[test]
fn a_burst_is_one_message_with_name_and_link_and_only_one_receiver_gets_logs() -> anyhow::Result<()>
{
    let cluster = Cluster::start("burst", 1, 0)?;
    weft(&cluster, "cluster update --name prod --console-url https://ops.test")?;
    let unknown = cluster.first_manager().weft(&["stack", "rollback", "new"])?.combined();
    ensure!(unknown.contains("stack new in prod, "), "{unknown}");
    let ((chat, chat_addr), (hook, hook_addr)) =
        (MockReceiver::start(&cluster.client)?, MockReceiver::start(&cluster.client)?);
    chat.inbox().refusal = Some("429 Too Many Requests\r\nRetry-After: 1");
    weft(&cluster, &format!("notify add hook http://{hook_addr}/ --development-delay 2s"))?;
    for name in ["a", "b"] {
        let options = "--detach --restart-condition none";
        weft(&cluster, &format!("service create --name {name} {options} -- ls /missing-{name}"))?;
    }
    let about_services = || hook.titles().iter().filter(|it| it.starts_with("Service")).count();
    cluster.wait("one object for each problem", || (about_services() >= 2).then_some(()))?;
    let options = "--format slack --logs --development-delay 2s";
    weft(&cluster, &format!("notify add chat http://{chat_addr}/ {options}"))?;
    cluster.wait("a refused message", || chat.inbox().refused.pop())?;
    chat.inbox().refusal = None;
    let message = cluster.wait("its retry", || chat.inbox().accepted.first().cloned())?;
    let text = message["text"].as_str().context("no text")?;
    for part in ["[prod] ", "| ls: ", "/missing-a", "/missing-b", "https://ops.test/"] {
        ensure!(text.contains(part), "{text}");
    }
    ensure!(hook.inbox().accepted.iter().all(|it| it["logs"] == serde_json::json!([])));
    cluster.down()
}

#[test]
fn a_lost_majority_is_one_message_and_the_heartbeat_resumes_when_it_is_back() -> anyhow::Result<()>
{
    let cluster = Cluster::start("majority", 2, 0)?;
    let ((ops, ops_addr), (monitor, monitor_addr)) =
        (MockReceiver::start(&cluster.client)?, MockReceiver::start(&cluster.client)?);
    weft(&cluster, &format!("notify add ops http://{ops_addr}/ --development-delay 2s"))?;
    weft(&cluster, &format!("notify add alive http://{monitor_addr}/ --heartbeat 10s"))?;
    cluster.wait("a heartbeat", || (!monitor.titles().is_empty()).then_some(()))?;

    let lost = cluster.node("n2")?;
    lost.kill_daemon()?;
    cluster.wait("a message about the majority", || (!ops.titles().is_empty()).then_some(()))?;
    let beats = monitor.titles().len();
    lost.start_daemon()?;
    let title = "Manager n1 reaches no majority of the managers";
    let about_majority = || {
        let titles = ops.titles().into_iter();
        titles.filter(|title| title.contains("majority")).collect::<Vec<_>>()
    };
    cluster.wait("a message about its return", || (about_majority().len() > 1).then_some(()))?;
    cluster.wait("the next heartbeat", || (monitor.titles().len() > beats).then_some(()))?;
    assert_eq!(about_majority(), [title.to_owned(), format!("Resolved: {title}")]);
    cluster.down()
}
