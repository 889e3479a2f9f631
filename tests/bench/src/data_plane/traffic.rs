//! Generates traffic between namespaces, and measures connection rate, round-trip time and
//! throughput.

use crate::data_plane::Server;
use crate::stats::{median, to_f64};
use anyhow::{Context, bail};
use nix::libc::linger;
use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::socket::setsockopt;
use nix::sys::socket::sockopt::Linger;
use nix::sys::time::TimeValLike;
use serde_json::Value;
use std::io::{Read, Write};
use std::net::{IpAddr, SocketAddr, TcpStream};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use weft_kernel::netns::Netns;
use weft_rig::poll;

/// Ports of iperf3 and of the echo server.
const PORT: u16 = 5201;
const ECHO: u16 = 5202;
/// Timeout of the first connection.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Closes with RST instead of TIME_WAIT: otherwise the client would run out of ports.
pub(super) const RESET: linger = linger { l_onoff: 1, l_linger: 0 };

/// Result of a connection benchmark.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ConnectionRate {
    /// Connections per second.
    pub(crate) rate: f64,
    /// CPU time per connection in microseconds, of the client and of the kernel on its behalf: on a
    /// busy machine it varies much less than the rate.
    pub(crate) cost: f64,
}

/// Opens connections sequentially, rotating through these addresses.
pub(crate) fn connections(
    from: &Netns,
    to: &[SocketAddr],
    time: Duration,
) -> anyhow::Result<ConnectionRate> {
    from.run_in(|| {
        let (start, before, mut count) = (Instant::now(), thread_cpu_time()?, 0u32);
        for to in to.iter().cycle() {
            let stream = TcpStream::connect_timeout(to, TIMEOUT)
                .with_context(|| format!("connection {count} to {to}"))?;
            setsockopt(&stream, Linger, &RESET)?;
            drop(stream);
            count += 1;
            if start.elapsed() >= time {
                break;
            }
        }
        let (took, count) = (start.elapsed(), f64::from(count));
        anyhow::Ok(ConnectionRate {
            rate: count / took.as_secs_f64(),
            cost: (thread_cpu_time()? - before) / count,
        })
    })?
}

/// CPU time of this thread in microseconds.
fn thread_cpu_time() -> anyhow::Result<f64> {
    let usage = getrusage(UsageWho::RUSAGE_THREAD)?;
    let both = usage.user_time() + usage.system_time();
    Ok(to_f64(usize::try_from(both.num_microseconds())?))
}

/// Median round-trip time of a byte, in microseconds.
pub(crate) fn round_trips(
    from: &Netns,
    to: &Netns,
    addr: IpAddr,
    time: Duration,
) -> anyhow::Result<f64> {
    let _server = Server::echoing(to, ECHO)?;
    from.run_in(|| {
        let mut stream = TcpStream::connect_timeout(&(addr, ECHO).into(), TIMEOUT)?;
        stream.set_nodelay(true)?;
        let (start, mut latencies, mut byte) = (Instant::now(), Vec::new(), [7]);
        while start.elapsed() < time {
            let sent = Instant::now();
            stream.write_all(&byte)?;
            stream.read_exact(&mut byte)?;
            latencies.push(sent.elapsed().as_secs_f64() * 1e6);
        }
        anyhow::Ok(median(&latencies))
    })?
}

/// Throughput of one TCP stream in Gbit/s, as received by iperf3.
pub(crate) fn throughput(
    from: &Netns,
    to: &Netns,
    addr: IpAddr,
    time: Duration,
) -> anyhow::Result<f64> {
    let port = PORT.to_string();
    let mut command = Command::new("iperf3");
    command.args(["--server", "--one-off", "--port", &port]);
    command.stdout(Stdio::null()).stderr(Stdio::null());
    let _server = KillOnDrop(to.run_in(|| command.spawn())?.context("start iperf3")?);
    let (addr, time) = (addr.to_string(), time.as_secs().max(1).to_string());
    let mut command = Command::new("iperf3");
    command.args(["--client", &addr, "--port", &port, "--time", &time]);
    // Skips TCP's slow start.
    command.args(["--omit", "1", "--json"]);
    let mut reported = String::new();
    // Connections are refused until the server listens.
    let found = poll::until(TIMEOUT, || {
        let output = from.run_in(|| command.output()).ok()?.ok()?;
        reported = String::from_utf8_lossy(&output.stdout).into_owned();
        let report: Value = serde_json::from_str(&reported).ok()?;
        report.pointer("/end/sum_received/bits_per_second")?.as_f64()
    });
    let Some(bits) = found else {
        bail!("iperf3 to {addr}: {reported}");
    };
    Ok(bits / 1e9)
}

/// A child process that is killed when dropped.
#[derive(Debug)]
pub(crate) struct KillOnDrop(pub(crate) Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        drop(self.0.kill().and_then(|()| self.0.wait()));
    }
}
