//! Generates HTTP load in short turns, over connections that stay open between them.
//!
//! A shared machine changes its speed from one second to the next. wrk and h2load cannot pause, so each proxy would
//! meet another machine.

use crate::http::client::Client;
use crate::http::conversation::Protocol;
use anyhow::{Context, ensure};
use nix::sys::epoll::{Epoll, EpollCreateFlags, EpollEvent, EpollFlags, EpollTimeout};
use nix::sys::timerfd::{ClockId, Expiration, TimerFd, TimerFlags, TimerSetTimeFlags};
use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use rustls::ClientConfig;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};
use weft_tests::CEILING;

/// How long a proxy gets load at a time.
pub(crate) const TURN: Duration = Duration::from_millis(50);
/// Beginning of a turn, in which times do not count: the proxy before it has filled the caches.
const LEAD: Duration = Duration::from_millis(5);
/// Stands for the timer among the numbers of connections.
const TIMER: u64 = u64::MAX;

/// When requests are sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pace {
    /// Closed loop: the next one after each answer.
    Full,
    /// Open loop: this many a second, at random times (a Poisson process). Waiting for a free connection counts.
    Rate(u32),
}

/// What the clients of a proxy saw in one turn.
#[derive(Debug, Default)]
pub(crate) struct Answers {
    /// Number of all answers.
    pub(crate) count: usize,
    /// Times to the answers, in milliseconds.
    pub(crate) times: Vec<f64>,
}

/// The clients of one proxy.
pub(crate) struct Load {
    clients: Vec<Client>,
    /// A client's number for each request that it may begin.
    free: VecDeque<usize>,
    ready: Epoll,
    timer: TimerFd,
    /// The same for all proxies.
    chance: SmallRng,
}

impl Load {
    /// Opens 64 connections with HTTP/1.1, or 16 for 8 requests each with HTTP/2.
    pub(super) fn connect(
        ports: [u16; 2],
        protocol: Protocol,
        tls: &Arc<ClientConfig>,
        seed: u64,
    ) -> anyhow::Result<Self> {
        let (connections, streams) = match protocol {
            Protocol::Http1 => (64, 1),
            Protocol::Http2Tls => (16, 8),
        };
        let ready = Epoll::new(EpollCreateFlags::EPOLL_CLOEXEC)?;
        let timer = TimerFd::new(ClockId::CLOCK_MONOTONIC, TimerFlags::TFD_CLOEXEC)?;
        let each_time = EpollFlags::EPOLLIN | EpollFlags::EPOLLET;
        ready.add(&timer, EpollEvent::new(each_time, TIMER))?;
        let mut clients = Vec::new();
        for number in 0..connections {
            let client = Client::connect(ports, protocol, tls)?;
            let event = EpollEvent::new(EpollFlags::EPOLLIN, number.try_into()?);
            ready.add(&client.socket, event)?;
            clients.push(client);
        }
        Ok(Self {
            clients,
            free: (0..streams).flat_map(|_| 0..connections).collect(),
            ready,
            timer,
            chance: SmallRng::seed_from_u64(seed),
        })
    }

    /// Sends requests for one turn, and waits for all their answers.
    pub(crate) fn turn(&mut self, pace: Pace) -> anyhow::Result<Answers> {
        let mut seen = Answers::default();
        let all = self.free.len();
        let began = Instant::now();
        let counted = began + LEAD..began + TURN;
        let mut due = began;
        let (mut waiting, mut answered) = (VecDeque::new(), Vec::new());
        let mut events = [EpollEvent::empty(); 128];
        let mut woken = vec![EpollEvent::new(EpollFlags::EPOLLIN, TIMER)];
        loop {
            for event in woken.drain(..) {
                if event.data() != TIMER {
                    let number = event.data().try_into()?;
                    self.client(number)?.receive(&mut answered)?;
                    self.free.extend(answered.iter().map(|_| number));
                }
                let now = Instant::now();
                seen.count += answered.len();
                let times = answered
                    .drain(..)
                    .filter(|began| counted.contains(began))
                    .map(|began| (now - began).as_secs_f64() * 1e3);
                seen.times.extend(times);
                match pace {
                    Pace::Full if now < counted.end => waiting.resize(self.free.len(), now),
                    Pace::Rate(rate) if due <= now && due < counted.end => {
                        while due <= now && due < counted.end {
                            waiting.push_back(now);
                            due += pause(rate, &mut self.chance);
                        }
                        self.wake_after(due.saturating_duration_since(now))?;
                    }
                    Pace::Full => due = counted.end,
                    Pace::Rate(_) => {}
                }
                self.ask(&mut waiting)?;
            }
            if due >= counted.end && self.free.len() == all {
                return Ok(seen);
            }
            let count = self.ready.wait(&mut events, EpollTimeout::try_from(CEILING)?)?;
            ensure!(count > 0, "the proxy does not answer");
            woken.extend(events.iter().take(count));
        }
    }

    /// Sends the requests for which a connection is free. Those of one connection leave together.
    fn ask(&mut self, waiting: &mut VecDeque<Instant>) -> anyhow::Result<()> {
        while let (Some(&number), Some(&began)) = (self.free.front(), waiting.front()) {
            self.free.pop_front();
            waiting.pop_front();
            self.client(number)?.ask(began);
            if waiting.is_empty() || self.free.front() != Some(&number) {
                self.client(number)?.send()?;
            }
        }
        Ok(())
    }

    fn client(&mut self, number: usize) -> anyhow::Result<&mut Client> {
        self.clients.get_mut(number).context("no such client")
    }

    fn wake_after(&self, time: Duration) -> nix::Result<()> {
        // No time at all would stop the timer.
        let once = Expiration::OneShot(time.max(Duration::from_nanos(1)).into());
        self.timer.set(once, TimerSetTimeFlags::empty())
    }
}

/// Returns the time between two requests.
fn pause(rate: u32, chance: &mut impl Rng) -> Duration {
    let part: f64 = chance.random();
    Duration::from_secs_f64(-(1.0 - part).ln() / f64::from(rate))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_differ_and_add_up_to_the_rate() {
        let mut chance = SmallRng::seed_from_u64(1);
        let pauses: Vec<Duration> = (0..10_000).map(|_| pause(10_000, &mut chance)).collect();
        let all: Duration = pauses.iter().sum();
        assert!((all.as_secs_f64() - 1.0).abs() < 0.05, "{all:?}");
        assert!(pauses.iter().any(|pause| pause.as_micros() > 500));
    }
}
