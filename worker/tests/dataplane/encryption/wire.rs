//! Tests what an observer of the underlay can see.

use super::{clear, encrypted};
use crate::traffic::{ask, connect, run_tool};
use crate::world::ip;
use std::fs;
use std::io::Write;
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use tempfile::TempDir;
use weft_kernel::netns::Netns;

/// A marker that only tasks send to each other.
const CANARY: &[u8] = b"the canary of the encrypted network sings";

/// A running capture of a node's link.
struct Tap {
    dir: TempDir,
    tcpdump: Child,
}

impl Tap {
    fn on(host: &Netns) -> Tap {
        let dir = TempDir::with_prefix("weft-tap-").unwrap();
        let mut command = Command::new("tcpdump");
        command
            .args(["-Z", "root", "-i", "eth0", "-U", "-s", "0", "-w"])
            .arg(dir.path().join("all.pcap"))
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        let tcpdump = host.run_in(|| command.spawn()).unwrap().unwrap();
        let tap = Tap { dir, tcpdump };
        // tcpdump is capturing once it has written the file header.
        let started = Instant::now();
        while fs::metadata(tap.file()).map_or(0, |file| file.len()) == 0 {
            assert!(started.elapsed() < Duration::from_secs(10), "no tcpdump");
            std::thread::sleep(Duration::from_millis(10));
        }
        tap
    }

    fn file(&self) -> PathBuf {
        self.dir.path().join("all.pcap")
    }

    /// Returns the whole capture, once it is flushed.
    fn seen(&mut self) -> Vec<u8> {
        let started = Instant::now();
        let mut before = 0;
        loop {
            std::thread::sleep(Duration::from_millis(300));
            let now = fs::metadata(self.file()).unwrap().len();
            if now == before || started.elapsed() > Duration::from_secs(10) {
                return fs::read(self.file()).unwrap();
            }
            before = now;
        }
    }
}

impl Drop for Tap {
    fn drop(&mut self) {
        let _ = self.tcpdump.kill();
        let _ = self.tcpdump.wait();
    }
}

fn contains(bytes: &[u8], part: &[u8]) -> bool {
    bytes.windows(part.len()).any(|window| window == part)
}

/// Sends the canary and reads it back.
fn exchange_canary(stream: &mut TcpStream) {
    for _ in 0..20 {
        stream.write_all(CANARY).unwrap();
        for _ in CANARY {
            let answer = received(stream);
            assert!(answer.starts_with("web.1"), "{answer}");
        }
    }
}

fn received(stream: &mut TcpStream) -> String {
    use std::io::Read;
    let mut answer = [0; 32];
    stream.read_exact(&mut answer).unwrap();
    String::from_utf8_lossy(&answer).into_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn task_traffic_is_not_readable_between_nodes() {
    // First show that the test would detect it.
    let world = clear().await;
    let mut tap = Tap::on(&world.host(1));
    let mut stream = connect(&world.netns("ask.1"), ip("10.5.1.101")).unwrap();
    exchange_canary(&mut stream);
    assert!(contains(&tap.seen(), CANARY));
    drop((tap, stream, world));

    let mut world = encrypted("192.168.50.").await;
    let mut tap = Tap::on(&world.host(1));
    let mut stream = connect(&world.netns("ask.1"), ip("10.5.1.101")).unwrap();
    exchange_canary(&mut stream);
    for epoch in 2..5 {
        for node in [1, 2] {
            world.send_keys(node, &[epoch - 1, epoch], epoch);
        }
        world.reconcile().await;
        exchange_canary(&mut stream);
    }
    let plane = world.open(1).await;
    world.planes[0] = plane;
    exchange_canary(&mut stream);
    // This holds whatever the host's administrator does.
    for node in [1, 2] {
        run_tool(&world.host(node), "nft", &["flush", "ruleset"]);
    }
    exchange_canary(&mut stream);
    let device = ["link", "delete", "wg0"];
    run_tool(&world.tunnel_netns(1), "ip", &device);
    let output = stream.write_all(CANARY);
    let seen = tap.seen();
    drop(output);
    assert!(seen.len() > 10_000, "{} bytes", seen.len());
    for part in [CANARY, b"canary", b"web.1 10.5.1.2"] {
        assert!(!contains(&seen, part), "{:?}", String::from_utf8_lossy(part));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_mtu_is_limited_by_the_tunnel() {
    for (underlay, mtu) in [("192.168.50.", "mtu 1390"), ("fd50::", "mtu 1370")] {
        let world = encrypted(underlay).await;
        let link = run_tool(&world.netns("ask.1"), "ip", &["link", "show", "eth0"]);
        assert!(link.contains(mtu), "{link}");
        let mut stream = connect(&world.netns("ask.1"), ip("10.5.1.101")).unwrap();
        assert_eq!(ask(&mut stream), "web.1 10.5.1.2");
        let many = vec![b'?'; 20_000];
        let mut reader = stream.try_clone().unwrap();
        let writer = std::thread::spawn(move || stream.write_all(&many).unwrap());
        for _ in 0..20_000 {
            received(&mut reader);
        }
        writer.join().unwrap();
    }
}
