use super::*;
use proptest::prelude::*;

/// Simulates peers, and delays of this node's ticks.
struct World {
    now: Instant,
    begun: Instant,
    detector: FailureDetector,
    /// Replies in flight: arrival time, sender, sequence number.
    answers: Vec<(Instant, Ipv4Addr, u16)>,
    /// Number of probes in each tick.
    asked: Vec<usize>,
}

fn peer(n: u8) -> Ipv4Addr {
    Ipv4Addr::new(169, 254, 0, n)
}

/// The unresponsive peers while all reply.
const NOBODY: [Ipv4Addr; 0] = [];

fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

impl World {
    fn of(peers: u8) -> Self {
        let now = Instant::now();
        let mut detector = FailureDetector::new(now);
        detector.set_peers(&(1..=peers).map(peer).collect(), now);
        Self { now, begun: now, detector, answers: Vec::new(), asked: Vec::new() }
    }

    /// Runs one tick, delayed by `late`. `delay` returns the latency of a peer's reply, or `None`
    /// if it does not reply.
    fn tick(&mut self, late: Duration, delay: impl Fn(Ipv4Addr) -> Option<Duration>) {
        self.now += TICK + late;
        let now = self.now;
        self.answers.sort_unstable();
        while let Some(&(at, from, number)) = self.answers.first().filter(|(at, ..)| *at <= now) {
            self.answers.remove(0);
            self.detector.record_reply(from, number, at);
        }
        let probes = self.detector.tick(now);
        self.asked.push(probes.len());
        for probe in probes {
            self.detector.record_sent(&probe, now);
            let answer = delay(probe.to);
            self.answers.extend(answer.map(|delay| (now + delay, probe.to, probe.number)));
        }
    }

    /// Runs ticks without delay for this long.
    fn run(&mut self, time: Duration, delay: impl Fn(Ipv4Addr) -> Option<Duration>) {
        let end = self.now + time;
        while self.now < end {
            self.tick(Duration::ZERO, &delay);
        }
    }

    fn unresponsive(&self) -> Vec<Ipv4Addr> {
        self.detector.unresponsive().into_iter().collect()
    }

    /// Returns the time until exactly these peers are unresponsive.
    fn until_unresponsive(
        &mut self,
        whom: &[Ipv4Addr],
        delay: impl Fn(Ipv4Addr) -> Option<Duration>,
    ) -> Duration {
        let begun = self.now;
        while self.unresponsive() != whom {
            self.tick(Duration::ZERO, &delay);
            assert!(self.now < begun + ms(60_000), "{:?}", self.unresponsive());
        }
        self.now - begun
    }
}

fn all(_: Ipv4Addr) -> Option<Duration> {
    Some(ms(1))
}

fn all_but(dead: Ipv4Addr) -> impl Fn(Ipv4Addr) -> Option<Duration> {
    move |of| (of != dead).then_some(ms(1))
}

#[test]
fn a_failed_peer_is_detected_within_a_second_and_recovers_with_its_first_reply() {
    let mut world = World::of(4);
    world.run(ms(2000), all);
    assert_eq!(world.unresponsive(), NOBODY);
    let took = world.until_unresponsive(&[peer(3)], all_but(peer(3)));
    assert!(took <= ms(700), "{took:?}");
    world.run(ms(60_000), all_but(peer(3)));
    assert_eq!(world.unresponsive(), [peer(3)]);
    let took = world.until_unresponsive(&[], all);
    assert!(took <= ms(300), "{took:?}");
}

#[test]
fn a_peer_that_never_replied_is_not_unresponsive() {
    let mut world = World::of(2);
    world.run(ms(60_000), all_but(peer(2)));
    assert_eq!(world.unresponsive(), NOBODY);
}

#[test]
fn a_local_stall_marks_no_peer_as_unresponsive() {
    let mut world = World::of(3);
    world.run(ms(2000), all);
    // Suspended for a minute: the probes and replies of that moment are lost as well.
    world.tick(Duration::ZERO, |_| None);
    world.tick(ms(60_000), all);
    assert_eq!(world.unresponsive(), NOBODY);
    // Delayed so often that it cannot judge.
    for _ in 0..100 {
        world.tick(ms(60), |_| None);
    }
    assert_eq!(world.unresponsive(), NOBODY);
}

#[test]
fn the_timeout_doubles_when_no_peer_replies() {
    let mut world = World::of(3);
    world.run(ms(2000), all);
    let everybody = [peer(1), peer(2), peer(3)];
    let took = world.until_unresponsive(&everybody, |_| None);
    assert!(took >= 2 * PROBE_TIMEOUT, "{took:?}");
}

#[test]
fn a_peer_that_was_only_slow_is_given_more_time() {
    let mut world = World::of(4);
    world.run(ms(2000), all);
    let slow = |of| Some(if of == peer(1) { ms(700) } else { ms(1) });
    world.run(ms(10_000), slow);
    assert_eq!(world.unresponsive(), NOBODY, "after the first time");
    // The longer timeout is not kept forever.
    world.run(STALL_MEMORY, all);
    let took = world.until_unresponsive(&[peer(1)], all_but(peer(1)));
    assert!(took <= ms(700), "{took:?}");
}

#[test]
fn a_slow_tunnel_setup_does_not_extend_the_timeout() {
    let (mut world, late) = (World::of(4), peer(3));
    // At first, and when it comes back after a long silence.
    for silence in [900, 10_000] {
        world.run(ms(silence), all_but(late));
        // All probes of the last moment are answered at its end.
        for left in (1..18).rev() {
            let held = ms(left * 50);
            world.tick(Duration::ZERO, |of| Some(if of == late { held } else { ms(1) }));
        }
        world.run(ms(3000), all);
        let took = world.until_unresponsive(&[late], all_but(late));
        assert!(took <= ms(700), "{took:?}");
    }
}

#[test]
fn a_probe_that_could_not_be_sent_does_not_count_against_the_peer() {
    let mut world = World::of(1);
    world.run(ms(2000), all);
    for _ in 0..200 {
        world.now += TICK;
        assert!(world.detector.tick(world.now).len() <= 1);
    }
    assert_eq!(world.unresponsive(), NOBODY);
}

#[test]
fn hundreds_of_peers_cost_no_more_probes_and_a_suspected_one_is_probed_at_once() {
    let mut world = World::of(250);
    world.run(ms(20_000), all);
    assert!(world.asked.iter().all(|asked| *asked <= PROBES_PER_TICK));
    let asked: usize = world.asked.iter().sum();
    let seconds = (world.now - world.begun).as_secs();
    assert!(asked as u64 <= 200 * seconds + 200, "{asked} in {seconds} s");
    // Each peer is probed about once in 1.25 s. Gossip triggers a probe immediately.
    let dead = peer(200);
    world.tick(Duration::ZERO, all_but(dead));
    world.detector.record_suspects(&[dead], world.now);
    let took = world.until_unresponsive(&[dead], all_but(dead));
    assert!(took <= ms(700), "{took:?}");
}

#[test]
fn probes_list_the_suspected_peers_and_only_those() {
    let mut world = World::of(3);
    world.run(ms(2000), all);
    world.detector.record_suspects(&[peer(1)], world.now);
    let mut told = BTreeSet::new();
    for _ in 0..100 {
        world.now += TICK;
        for probe in world.detector.tick(world.now) {
            world.detector.record_sent(&probe, world.now);
            told.extend(probe.suspects);
            if probe.to != peer(2) {
                world.detector.record_reply(probe.to, probe.number, world.now);
            }
        }
    }
    assert_eq!(told, BTreeSet::from([peer(2)]));
}

proptest! {
    /// However ticks are delayed, a peer that replies in time is never unresponsive, and one that
    /// does not eventually is.
    #[test]
    fn no_history_makes_a_live_peer_silent_or_a_dead_one_alive(
        history in prop::collection::vec((0_u64..200, 0_u64..300), 50..300),
        peers in 2_u8..60,
    ) {
        let mut world = World::of(peers);
        world.run(ms(1000), all);
        for (late, delay) in history {
            world.tick(ms(late), |_| Some(ms(delay)));
            prop_assert_eq!(world.unresponsive(), NOBODY);
            prop_assert!(world.asked.last().is_some_and(|asked| *asked <= PROBES_PER_TICK));
        }
        let took = world.until_unresponsive(&[peer(1)], all_but(peer(1)));
        prop_assert!(took <= ms(3000), "{:?}", took);
    }
}

#[test]
fn a_few_peers_need_half_of_the_ticks_and_a_failure_is_found_as_soon() {
    let mut world = World::of(1);
    for peers in 2..=4 {
        world.run(TICK * 5, all);
        world.detector.set_peers(&(1..=peers).map(peer).collect(), world.now);
    }
    let (end, before) = (world.now + ms(10_000), world.asked.len());
    while world.now < end {
        let rest = world
            .detector
            .quiet_until()
            .map(|until| until.saturating_duration_since(world.now + TICK));
        world.tick(rest.unwrap_or_default(), all);
    }
    assert!(world.asked.len() - before <= 102, "{:?}", world.asked);
    assert!(world.until_unresponsive(&[peer(3)], all_but(peer(3))) <= ms(600));
    assert_eq!(world.detector.quiet_until(), None);
}
