//! Silence means health: each outage in `table.txt` is in every view and gives one message, and no
//! harmless event gives any. Rows are recognized by the names of their objects, not by wording.

mod outcome;
mod staging;
mod table;
mod views;

use super::console::Page;
use super::notifications::read_message;
use anyhow::{anyhow, ensure};
use outcome::{DEADLINE, Outcome};
use serde_json::Value;
use std::io::Write;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};
use table::{Group, Row};
use weft_rig::{Host, Rig};
use weft_tests::{Cluster, Machines, QuickRestic, weft_binary};

/// Pauses between the starts of clusters and of rows: all at once would starve two CPUs, which is
/// an outage of its own.
const CLUSTER_SPACING: Duration = Duration::from_secs(45);
const ROW_SPACING: Duration = Duration::from_secs(1);

struct Pace {
    receiver_options: &'static [&'static str],
    /// Pause between two readings of the views.
    interval: Duration,
    /// How long to wait after an event for messages that must not come.
    watch: Duration,
}

#[test]
fn quick_outages_are_in_every_view_and_one_message_each() -> anyhow::Result<()> {
    let pace = Pace {
        receiver_options: &["--development-delay", "10s"],
        interval: Duration::from_secs(2),
        watch: Duration::from_secs(20),
    };
    run(&pace, |_, row| row.in_ci)
}

#[test]
#[ignore = "takes ten minutes: make outages"]
fn every_outage_is_told_once_within_three_minutes_and_no_harmless_event_is() -> anyhow::Result<()> {
    let only = std::env::var_os("OUTAGES").unwrap_or_default().to_string_lossy().into_owned();
    let pace = Pace { receiver_options: &[], interval: Duration::from_secs(10), watch: DEADLINE };
    run(&pace, |cluster, row| {
        only.is_empty() || only.split(',').any(|name| name == cluster || name == row.name)
    })
}

fn run(pace: &Pace, is_picked: impl Fn(&str, &Row) -> bool) -> anyhow::Result<()> {
    let mut groups = table::read()?;
    for Group { name, rows, .. } in &mut groups {
        rows.retain(|row| is_picked(name, row));
    }
    groups.retain(|group| !group.rows.is_empty());
    ensure!(!groups.is_empty(), "no row or cluster has such a name");
    let restic = &QuickRestic::new(&weft_binary()?)?;
    let mut failures = 0;
    println!("     ROW           KIND     SECONDS VIEWS MISSING MESSAGES");
    thread::scope(|scope| {
        let mut runs = Vec::new();
        for (n, group) in (0..).zip(&groups) {
            runs.push(scope.spawn(move || {
                thread::sleep(CLUSTER_SPACING * n);
                run_group(group, pace, restic)
            }));
        }
        for (group, run) in groups.iter().zip(runs) {
            let verdicts = run.join().unwrap_or_else(|_| Err(anyhow!("it panicked")));
            let broken = |err| vec![(false, format!("cluster {}: {err:#}", group.name))];
            for (passed, line) in verdicts.unwrap_or_else(broken) {
                println!("{} {line}", if passed { "ok  " } else { "FAIL" });
                failures += usize::from(!passed);
            }
        }
    });
    ensure!(failures == 0, "{failures} lines of the report say FAIL");
    Ok(())
}

fn start_cluster(group: &Group, restic: &QuickRestic) -> anyhow::Result<Cluster> {
    let rig = Rig::new(&group.name, &restic.weft())?;
    let mut cluster = Cluster::start_on_rig(rig, &Machines::Namespaces, group.managers, 0, &[])?;
    let manager = cluster.first_manager().clone();
    for row in &group.rows {
        if let Some(role) = &row.node {
            cluster.join(&row.object, role, &manager)?;
        }
    }
    cluster.wait_for_nodes(cluster.nodes().count())?;
    cluster.wait_for_voters(cluster.managers.len())?;
    Ok(cluster)
}

/// Stages all rows of a group at once, and returns their verdicts.
fn run_group(
    group: &Group,
    pace: &Pace,
    restic: &QuickRestic,
) -> anyhow::Result<Vec<(bool, String)>> {
    let cluster = start_cluster(group, restic)?;
    let (manager, rows) = (cluster.first_manager(), &group.rows);
    let (inbox, addr) = start_receiver(&cluster.client)?;
    let url = format!("http://{addr}/");
    manager
        .weft_ok(&[&["notify", "add", "ops", url.as_str()][..], pace.receiver_options].concat())?;
    let socket = manager.socket().display().to_string();
    let page = Page::open(manager, &manager.dir().join("config"), &["--socket", &socket])?;
    let row_of = |text: &Value| {
        let text = text.as_str()?;
        rows.iter().position(|row| text.contains(&row.object) || row.name == group.name)
    };
    let mut outcomes: Vec<_> = rows.iter().map(|_| Outcome::default()).collect();
    let mut engines: Vec<_> = rows.iter().map(|_| None).collect();
    let mut verdicts = Vec::new();
    thread::scope(|scope| {
        let (sender, staged) = mpsc::channel();
        for (n, (row, engine)) in rows.iter().zip(&mut engines).enumerate() {
            let (sender, cluster) = (sender.clone(), &cluster);
            scope.spawn(move || sender.send((n, staging::stage(cluster, row, engine))).is_ok());
            thread::sleep(ROW_SPACING);
        }
        while outcomes.iter().zip(rows).any(|(it, row)| it.is_open(row, pace.watch)) {
            thread::sleep(pace.interval);
            for (n, visible) in staged.try_iter() {
                outcomes[n].visible = Some(visible);
            }
            if outcomes.iter().zip(rows).any(|(it, row)| it.awaits_views(row)) {
                for (problem, views) in views::read(manager, &page)? {
                    let n = row_of(&problem["object"]["name"]);
                    if let Some(n) = n.filter(|&n| outcomes[n].awaits_views(&rows[n])) {
                        outcomes[n].views.extend(views);
                    }
                }
            }
            for (at, message) in inbox.try_iter() {
                match row_of(&message["title"]) {
                    Some(n) => outcomes[n].messages.push((at, message)),
                    // The disk of the machine that runs the test may really be full.
                    None if message["cause"] == "disk-full" => {}
                    None => verdicts.push((false, format!("belongs to no row: {message}"))),
                }
            }
        }
        anyhow::Ok(())
    })?;
    verdicts.extend(outcomes.iter().zip(rows).map(|(it, row)| it.verdict(row)));
    drop(page);
    cluster.down()?;
    Ok(verdicts)
}

/// Starts a receiver that ends with the test's process.
fn start_receiver(host: &Host) -> anyhow::Result<(mpsc::Receiver<(Instant, Value)>, SocketAddr)> {
    let listener = host.netns().run(|| TcpListener::bind((host.addr(), 0)))??;
    let ((sender, inbox), addr) = (mpsc::channel(), listener.local_addr()?);
    thread::spawn(move || {
        let mut messages = listener.incoming().flatten().flat_map(|stream| receive(&stream));
        messages.all(|message| sender.send((Instant::now(), message)).is_ok())
    });
    Ok((inbox, addr))
}

fn receive(mut stream: &TcpStream) -> anyhow::Result<Value> {
    let message = read_message(stream)?;
    stream.write_all(b"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 0\r\n\r\n")?;
    Ok(message)
}
