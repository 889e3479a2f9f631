//! Compares the starts of scheduled jobs with those of another cron, while the leader changes.
//! `tests/scripts/record-cron-times.py` has recorded that cron's answers.

use crate::orchestrator::tests::world::World;
use crate::{fixture, orchestrator};
use std::ops::Range;
use weft_proto::command::Change;
use weft_proto::object::JobRun;
use weft_proto::spec::{Mode, RestartCondition};

/// The start of the recorded year, in milliseconds of Unix time.
const YEAR: i64 = 1_767_225_600_000;
const SECOND: i64 = 1_000;
const MINUTE: i64 = 60 * SECOND;
const HOUR: i64 = 60 * MINUTE;
const DAY: i64 = 24 * HOUR;

struct Recording {
    schedule: &'static str,
    /// When the clocks of its zone are changed.
    jumps: Vec<i64>,
    runs: Vec<i64>,
}

fn recordings() -> Vec<Recording> {
    let paragraphs = include_str!("cron_times.txt").split("\n\n").skip(1);
    let recordings: Vec<Recording> = paragraphs.map(recording).collect();
    assert_eq!(recordings.len(), 30, "six schedules in five zones");
    recordings
}

fn recording(paragraph: &'static str) -> Recording {
    let after = |begin: i64, minutes: &'static str| {
        minutes.split_whitespace().map(move |it| begin + it.parse::<i64>().unwrap() * MINUTE)
    };
    let mut lines = paragraph.lines();
    let schedule = lines.next().unwrap();
    let jumps = after(YEAR, lines.next().unwrap()).collect();
    let (mut runs, mut day) = (Vec::new(), YEAR);
    for line in lines {
        let (days, minutes) = line.split_once(':').unwrap();
        for _ in 0..days.parse::<u32>().unwrap() {
            runs.extend(after(day, minutes));
            day += DAY;
        }
    }
    Recording { schedule, jumps, runs }
}

/// What happens to the leader when a run is due.
#[derive(Clone, Copy, Debug)]
enum Leader {
    Stays,
    /// There is none from just before that time until five seconds after it.
    IsMissing,
    /// It is replaced at exactly that time.
    Changes,
    /// After the run, it is replaced by one for whose clock that time is yet to come.
    ChangesToSlowClock,
}

const LEADERS: [Leader; 4] =
    [Leader::Stays, Leader::IsMissing, Leader::Changes, Leader::ChangesToSlowClock];

impl World {
    fn with_job(schedule: &str, now: i64) -> World {
        let mut world = World::new(false);
        world.now = now;
        world.act("node n1");
        world.act("fate v1 completes after 1s");
        let mut job = fixture::service(1, 1);
        job.spec.mode = Mode::ReplicatedJob { completions: 1, max_concurrent: 0 };
        job.spec.schedule = Some(schedule.parse().unwrap());
        job.spec.task.command = vec!["v1".to_owned()];
        job.spec.task.restart.condition = RestartCondition::OnFailure;
        job.run = orchestrator::first_run(&job.spec);
        world.commit(vec![Change::create(job)]);
        world.settle();
        world
    }

    fn job_run(&self) -> JobRun {
        self.state.service(fixture::service_id(1)).unwrap().run.unwrap()
    }

    fn pass_until(&mut self, time: i64) {
        self.pass(time - self.now);
    }

    fn change_leader(&mut self, its_clock: i64) {
        self.now = its_clock;
        self.failover();
        self.settle();
    }

    /// Passes from just before a due time until after its run. Returns when that had to start.
    fn pass_through(&mut self, due: i64, leader: Leader) -> i64 {
        let mut start = due;
        match leader {
            Leader::Stays => {}
            Leader::IsMissing => {
                start = due + 5 * SECOND;
                self.change_leader(start);
            }
            Leader::Changes => self.change_leader(due),
            Leader::ChangesToSlowClock => {
                self.pass_until(due + 2 * SECOND);
                self.change_leader(due - 3 * SECOND);
            }
        }
        self.pass_until(due + 10 * SECOND);
        start
    }
}

/// Creates a job, and checks that it starts at the recorded times and no others. The leaders take
/// turns, beginning with number `first_leader`.
fn check(recording: &Recording, period: Range<i64>, first_leader: usize) {
    let schedule = recording.schedule;
    let mut world = World::with_job(schedule, period.start);
    let times = recording.runs.iter().copied().filter(|at| period.start < *at && *at < period.end);
    let mut runs = 0;
    for (due, leader) in times.zip(LEADERS.into_iter().cycle().skip(first_leader)) {
        world.log.clear();
        world.pass_until(due - 1);
        assert_eq!(world.job_run().iteration, runs, "{schedule} has run before {due}");
        let start = world.pass_through(due, leader);
        runs += 1;
        let run = world.job_run();
        let seen = (run.iteration, run.started.as_millis(), run.skipped);
        assert_eq!(seen, (runs, start, None), "{schedule} at {due}, {leader:?}");
        let tasks = world.log.iter().filter(|line| line.contains(" made "));
        assert_eq!(tasks.count(), 1, "{schedule} at {due}, {leader:?}");
    }
    world.pass_until(period.end - 1);
    assert_eq!(world.job_run().iteration, runs, "{schedule} has run after its last time");
}

fn check_jumps(first_leader: usize) {
    for recording in recordings() {
        for jump in &recording.jumps {
            check(&recording, jump - 90 * MINUTE..jump + 90 * MINUTE, first_leader);
        }
    }
}

#[test]
fn no_run_is_missed_or_doubled_when_the_clocks_jump() {
    check_jumps(0);
}

#[test]
#[ignore = "simulates about 75,000 runs: make schedules"]
fn no_run_is_missed_or_doubled_in_a_year() {
    (1..LEADERS.len()).for_each(check_jumps);
    for recording in recordings() {
        check(&recording, YEAR..YEAR + 365 * DAY, 0);
    }
}
