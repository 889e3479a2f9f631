use super::sample::{Amounts, MAX_SERVICES};
use super::*;
use crate::fixture::{desired, routed, task, task_id};
use prost::Message;
use std::fs;
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};
use weft_proto::ServiceId;
use weft_runtime::cgroup::Usage;
use weft_runtime::fake::FakeRuntime;

/// A time at which a step of each resolution begins.
const START: Duration = Duration::from_secs(1_800_000_000);
const STEPS_PER_DAY: u32 = 2880;

/// Shows [`START`] at an instant of tokio's clock.
#[derive(Debug)]
struct TokioClock(Instant);

impl Clock for TokioClock {
    fn now(&self) -> SystemTime {
        UNIX_EPOCH + START + self.0.elapsed()
    }
}

fn sampler(dir: &Path) -> Sampler {
    Sampler::new(SamplerConfig {
        router: tokio::sync::watch::channel(Default::default()).1,
        runtime: Arc::new(FakeRuntime::default()),
        metrics: Registry::default(),
        router_dir: None,
        nano_cpus: reading::NANO,
        data_dirs: vec![dir.to_owned()],
        volume_sizes: tokio::sync::watch::channel(Default::default()).1,
        dir: dir.to_owned(),
        clock: Arc::new(TokioClock(Instant::now())),
    })
}

fn at(step: u32) -> Timestamp {
    Timestamp::default().after(START + STEP * step)
}

/// A step in which `web` used a tenth of a core and this much memory, and failed one request.
fn used(memory_bytes: u64) -> Sample {
    let traffic = Some(wire::HttpTraffic { requests: 1, errors: 1, duration_us: 5, abandoned: 0 });
    let amounts = Amounts { cpu_us: 3_000_000, memory_bytes, traffic };
    Sample {
        step: 0,
        measured_ms: 30_000,
        machine: amounts,
        services: [(task(1).service.to_string(), amounts)].into(),
        disks: [("/".to_owned(), memory_bytes * 2)].into(),
        ..Sample::default()
    }
}

fn archive_of(dir: &Path, steps: impl IntoIterator<Item = (u32, u64)>) -> Archive {
    let mut archive = Archive::new(dir.to_owned());
    for (step, memory) in steps {
        archive.record(at(step), &used(memory));
    }
    archive
}

fn shown(archive: &Archive, range: Range, end: u32) -> wire::NodeStats {
    let mut stats = wire::NodeStats::default();
    Histories::of(archive.read(range, at(end)), "/", &BTreeSet::new()).add_to(&mut stats);
    stats
}

fn memory(archive: &Archive, range: Range, end: u32) -> Vec<u64> {
    shown(archive, range, end).services.remove(0).usage.unwrap().memory_bytes_history
}

#[test]
fn a_coarse_point_has_the_peak_of_memory_the_mean_of_cpu_and_all_requests_across_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    archive_of(dir.path(), [(1, 10), (2, 900)]);
    let archive = archive_of(dir.path(), [(4, 10), (60, 10), (121, 20)]);
    assert_eq!(memory(&archive, Range::HOUR, 4), [10, 900, 0, 10]);
    assert_eq!(memory(&archive, Range::WEEK, 121), [900, 0, 20]);
    let week = shown(&archive, Range::WEEK, 121);
    let machine = week.machine.unwrap();
    assert_eq!(machine.nano_cpus_history, [100_000_000, 0, 100_000_000]);
    assert_eq!(machine.disk_bytes_history, [1800, 0, 40]);
    assert_eq!(week.routes[0].history[0].errors, 4);
}

#[test]
fn the_eighth_day_takes_the_place_of_the_first() {
    let dir = tempfile::tempdir().unwrap();
    let archive = archive_of(dir.path(), (1..=384_u32).map(|n| (n * 60, u64::from(n))));
    assert_eq!(memory(&archive, Range::WEEK, 8 * STEPS_PER_DAY), (49..=384).collect::<Vec<u64>>());
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 747);
    assert!(shown(&archive, Range::WEEK, 15 * STEPS_PER_DAY).services.is_empty());
}

#[test]
fn a_damaged_file_costs_one_point() {
    let dir = tempfile::tempdir().unwrap();
    let archive = archive_of(dir.path(), [(1, 1), (2, 2), (3, 3)]);
    let path = dir.path().join(format!("30s-{}", Range::HOUR.step_at(at(2)) % 121));
    let whole = fs::read(&path).unwrap();
    for place in 0..whole.len() {
        let mut flipped = whole.clone();
        flipped[place] ^= 1;
        for damaged in [&whole[..place], &flipped[..]] {
            fs::write(&path, damaged).unwrap();
            assert_eq!(memory(&archive, Range::covering(90), 3), [1, 0, 3]);
        }
    }
}

#[test]
fn what_cannot_be_written_is_shown_and_saved_later() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("stats");
    fs::write(&path, "in the way").unwrap();
    let mut archive = archive_of(&path, [(1, 1), (2, 2)]);
    assert_eq!(memory(&archive, Range::HOUR, 2), [1, 2]);
    fs::remove_file(&path).unwrap();
    archive.record(at(3), &used(3));
    assert_eq!(memory(&Archive::new(path), Range::HOUR, 3), [1, 2, 3]);
}

#[test]
fn a_clock_that_jumps_by_a_year_and_back_erases_no_history() {
    let (dir, year) = (tempfile::tempdir().unwrap(), 365 * STEPS_PER_DAY);
    let steps = [(year + 1, 1), (2 * year, 77), (0, 88), (year + 2, 2), (year + 2, 1)];
    let archive = archive_of(dir.path(), steps);
    assert_eq!(memory(&archive, Range::HOUR, year + 2), [1, 2]);
    assert_eq!(memory(&archive, Range::WEEK, year + 2), [2]);
}

#[test]
fn nodes_end_at_the_managers_step_unless_their_clock_is_wrong() {
    let manager = at(10).after(SETTLE);
    assert_eq!(history::end(manager.before(EARLY), manager), at(10));
    assert_eq!(history::end(manager.before(STEP * 7), manager), at(3));
}

#[test]
fn a_service_is_the_sum_of_its_tasks_without_the_past_of_adopted_ones() {
    let start = Instant::now();
    let reading = |at: Instant, tasks: &[(u32, u64)]| {
        let usage = |cpu| Usage { cpu: Some(Duration::from_secs(cpu)), memory_bytes: Some(10) };
        let tasks = tasks.iter().map(|(n, cpu)| (task_id(*n), usage(*cpu))).collect();
        Reading { tasks, ..Reading::empty(at) }
    };
    let (mut new, mut adopted) = (task(2), task(3));
    (new.meta.created_at, adopted.meta.created_at) = (at(9), at(0));
    let (from, to) =
        (reading(start, &[(1, 50)]), reading(start + STEP, &[(1, 60), (2, 5), (3, 999)]));
    let sample =
        Sample::between((&from, &to), at(10), Traffic::new(), &desired(1, [task(1), new, adopted]));
    let web = sample.services[task(1).service.as_str()];
    assert_eq!((sample.nano_cpus(&web), web.memory_bytes), (500_000_000, 30));
}

#[test]
fn samples_and_reports_of_very_many_services_are_bounded() {
    let id = |n: u64| ServiceId::from_entropy(n.into()).to_string();
    let services = (1..=1500).map(|n| (id(n), used(n << 20).machine)).collect();
    let mut sample = Sample::default();
    sample.include(&Sample { services, ..used(1) });
    assert_eq!(sample.services.len(), MAX_SERVICES);
    assert!(sample.encoded_len() < 64 << 10);
    let report = |wanted: BTreeSet<String>| {
        let mut stats = wire::NodeStats::default();
        Histories::of(std::iter::repeat_n(sample.clone(), 20), "/", &wanted).add_to(&mut stats);
        history::shrink(&mut stats, 100_000);
        stats
    };
    let (all, one) = (report(BTreeSet::new()), report([id(1500)].into()));
    assert!(all.truncated && (90_000..=100_000).contains(&all.encoded_len()));
    assert_eq!(all.machine, one.machine);
    assert_eq!((one.truncated, one.services.len(), one.routes[0].history.len()), (false, 1, 20));
}

#[tokio::test(start_paused = true)]
async fn a_restarted_sampler_continues_the_history_and_knows_the_recent_errors() {
    let (dir, state) = (tempfile::tempdir().unwrap(), Arc::new(routed(1, "a.test")));
    archive_of(dir.path(), [(0, 7)]);
    let sampler = Arc::new(sampler(dir.path()));
    tokio::spawn(
        Arc::clone(&sampler).run(watch::channel(Arc::clone(&state)).1, CancellationToken::new()),
    );
    sleep(STEP * 2 + SETTLE * 2).await;

    let request = wire::NodeStatsRequest { route_traffic: true, ..Default::default() };
    let stats = sampler.report(request, &state).await;
    let errors: Vec<u64> = stats.routes[0].history.iter().map(|step| step.errors).collect();
    assert_eq!(errors, [0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0]);
    assert!(sampler.current.lock().await.is_none(), "the tasks were read");

    let request = wire::NodeStatsRequest { history: true, ..Default::default() };
    let stats = sampler.report(request, &state).await;
    let memory = stats.machine.unwrap().memory_bytes_history;
    assert!(matches!(memory[..], [7, a, b] if a > 0 && b > 0), "{memory:?}");
    assert_eq!(stats.step_seconds, 30);
    assert_eq!(stats.routes[0].service_id, task(1).service.as_str());
}

#[tokio::test(start_paused = true)]
async fn response_times_outlast_the_daemon_and_include_the_step_that_is_open() {
    let (dir, state) = (tempfile::tempdir().unwrap(), routed(1, "a.test"));
    let times = |requests: u64| wire::ResponseTimes {
        latencies: Some(wire::Latencies { first_bucket: 80, counts: vec![requests] }),
        paths: vec![wire::PathStats { errors: requests, ..Default::default() }],
        ..Default::default()
    };
    let responses = [(task(1).service.to_string(), times(3))].into();
    Archive::new(dir.path().to_owned()).record(at(1), &Sample { responses, ..used(1) });
    let sampler = sampler(dir.path());
    sleep(STEP * 2 + SETTLE).await;
    let web = wire::ServiceResponseTimes {
        service: "web".to_owned(),
        total: Some(times(2)),
        ..Default::default()
    };
    let router_started_ms = at(1).as_millis();
    let batch = wire::ResponseBatch { number: 1, router_started_ms, services: vec![web] };
    sampler.responses.lock().observe(batch, &state);

    for (range_seconds, points) in [(3600, vec![3, 0, 2]), (604_800, vec![5])] {
        let request = wire::NodeStatsRequest {
            response_times: true,
            history: true,
            range_seconds,
            ..Default::default()
        };
        let web = sampler.report(request, &state).await.response_times.unwrap().services.remove(0);
        assert_eq!(web.history.iter().map(wire::Latencies::requests).collect::<Vec<_>>(), points);
        assert_eq!(web.total, Some(times(5)));
    }
}

#[test]
fn only_the_last_hour_of_tasks_is_kept() {
    let (sampler, start) = (sampler(Path::new("")), Instant::now());
    for step in 0..500_u32 {
        sampler.record(Arc::new(Reading::empty(start + STEP * step)));
    }
    let history = sampler.history.lock();
    let span = history.back().unwrap().at - history.front().unwrap().at;
    assert_eq!((history.len(), span), (POINTS + 1, Duration::from_secs(3600)));
}

#[tokio::test(start_paused = true)]
async fn requests_in_quick_succession_share_their_readings() {
    let sampler = sampler(Path::new(""));
    let (first, second) = (sampler.window().await, sampler.window().await);
    assert!(Arc::ptr_eq(&first.1, &second.1));
    tokio::time::advance(REUSE).await;
    let third = sampler.window().await;
    assert!(Arc::ptr_eq(&first.1, &third.0));
}
