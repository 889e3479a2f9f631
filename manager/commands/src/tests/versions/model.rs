//! Takes random steps, and compares the values that the tasks have with those of a model. That knows
//! values, and nothing of versions, specs or steps.

use super::client::{Files, stored};
use crate::tests::world::World;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use weft_proto::spec::SecretOrConfigKind;
use weft_proto::wire;

const STEPS: usize = 8;
const SERVICES: [&str; 2] = ["web", "worker"];
/// Seconds after which a rolling update has completed, and is in the history.
const SETTLED: u64 = 15;

/// The value of each service.
type Values = BTreeMap<&'static str, String>;

struct Model {
    values: Values,
    /// What a rollback to each good deployment gives.
    releases: BTreeMap<u64, Values>,
    /// The deployment whose code runs.
    running: u64,
}

impl Model {
    fn deployed(&mut self, number: u64, value: Option<&String>) {
        if let Some(value) = value {
            self.values = SERVICES.map(|service| (service, value.clone())).into();
        }
        self.releases.insert(number, self.values.clone());
        self.running = number;
    }

    /// It is as if the service had always had this value.
    fn replaced(&mut self, service: &'static str, value: &str) {
        if self.values[service] != value {
            for values in self.releases.values_mut().chain([&mut self.values]) {
                values.insert(service, value.to_owned());
            }
        }
    }

    fn rolled_back(&mut self, number: u64) {
        self.values = self.releases[&number].clone();
        self.running = number;
    }
}

struct User {
    world: World,
    model: Model,
    random: u64,
    is_external: bool,
    /// All values that have been stored, the newest last.
    given: Vec<String>,
    /// Makes each command and value new.
    count: u32,
    log: Vec<String>,
}

impl User {
    fn new(seed: u64) -> User {
        let is_external = seed.is_multiple_of(4);
        let values = Values::from(SERVICES.map(|service| (service, "first".to_owned())));
        User {
            world: World::sharing(stored(SecretOrConfigKind::Secret, is_external)),
            model: Model { releases: [(1, values.clone())].into(), values, running: 1 },
            random: seed,
            is_external,
            given: vec!["first".to_owned()],
            count: 1,
            log: Vec::new(),
        }
    }

    /// Returns the next number of `SplitMix64`, below a limit.
    fn below(&mut self, limit: usize) -> usize {
        self.random = self.random.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let bits = (self.random ^ (self.random >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        usize::try_from((bits ^ (bits >> 31)) >> 40).unwrap() % limit
    }

    fn new_value(&mut self) -> String {
        self.count += 1;
        let value = format!("value{}", self.count);
        self.given.push(value.clone());
        value
    }

    /// Returns new code, with no value, a new one or an earlier one. Bad code fails at once, or late.
    fn files(&mut self, is_good: bool) -> Files {
        self.count += 1;
        let code = format!("v{}", self.count);
        let mut files = Files::of(&code, &code);
        if !is_good {
            let (service, fault) = (self.below(2), [" missing", " 3 1", " 8 1"][self.below(3)]);
            files.services[service].1.push_str(fault);
        }
        files.services_roll_back = self.below(3) == 0;
        files.value = match self.below(4) {
            _ if self.is_external => None,
            0 | 1 => None,
            2 => Some(self.new_value()),
            _ => {
                let at = self.below(self.given.len());
                self.given.push(self.given[at].clone());
                self.given.last().cloned()
            }
        };
        self.log.push(format!("deploy {files:?}"));
        files
    }

    fn wait_a_little(&mut self) {
        let seconds = [0, 1, 2, 4, 6][self.below(5)];
        self.log.push(format!("wait {seconds} s"));
        self.world.pass(seconds);
    }

    fn conclude(&mut self, number: u64, files: &Files, is_good: bool) -> Result<(), String> {
        let outcome = self.world.outcome(number);
        if outcome != if is_good { "succeeded" } else { "rolled-back" } {
            return Err(format!("release {number} is {outcome}: {:?}", self.world.release(number)));
        }
        if is_good {
            self.model.deployed(number, files.value.as_ref());
        }
        Ok(())
    }

    /// The next deployment may take its place. The model then knows nothing of it.
    fn conclude_first(&mut self, number: u64, files: &Files, is_good: bool) -> Result<(), String> {
        if self.world.outcome(number) == "superseded" {
            return Ok(());
        }
        self.conclude(number, files, is_good)
    }

    fn deploy(&mut self) -> Result<(), String> {
        let is_good = self.below(2) == 0;
        let files = self.files(is_good);
        let number = self.world.begin(&files);
        self.conclude(number, &files, is_good)
    }

    fn deploy_and_go_back(&mut self) -> Result<(), String> {
        let (before, files) = (self.model.running, self.files(true));
        let number = self.world.begin(&files);
        self.conclude(number, &files, true)?;
        self.roll_back(0)?;
        self.model.rolled_back(before);
        Ok(())
    }

    fn deploy_behind_another(&mut self) -> Result<(), String> {
        let is_good = self.below(2) == 0;
        let first = self.files(is_good);
        let running = self.world.begin(&first);
        self.world.pass(1);
        self.wait_a_little();
        let second = self.files(true);
        let waiting = self.world.begin(&second);
        self.conclude_first(running, &first, is_good)?;
        self.conclude(waiting, &second, true)
    }

    /// The one that has stored its value first submits its release last.
    fn deploy_at_once(&mut self) -> Result<(), String> {
        let slow = self.files(true);
        let prepared = self.world.prepare(&slow);
        let fast = self.files(true);
        let first = self.world.begin(&fast);
        self.world.pass(1);
        let second =
            self.world.submit_or_retry(&slow, prepared).map_err(|error| error.to_string())?;
        self.given.push(self.newest());
        self.conclude_first(first, &fast, true)?;
        self.conclude(second, &slow, true)
    }

    fn newest(&self) -> String {
        String::from_utf8(self.world.shared().data().unwrap().bytes().to_vec()).unwrap()
    }

    fn replace_during_a_release(&mut self) -> Result<(), String> {
        let is_good = self.below(2) == 0;
        let files = self.files(is_good);
        let number = self.world.begin(&files);
        // A release that finds an update under way when it starts does not go back by itself.
        self.world.pass(u64::from(!is_good));
        self.wait_a_little();
        let value = self.new_value();
        self.log.push(format!("replace with {value}"));
        self.world.replace(&value);
        self.conclude(number, &files, is_good)?;
        SERVICES.into_iter().for_each(|service| self.model.replaced(service, &value));
        Ok(())
    }

    fn give(&mut self, value: &str) {
        self.log.push(format!("replace with {value}"));
        self.world.replace(value);
        self.world.pass(SETTLED);
    }

    fn replace(&mut self) -> Result<(), String> {
        let value = if self.below(2) == 0 { self.new_value() } else { self.newest() };
        if self.model.values.values().any(|has| *has == value) {
            // What a later rollback does to a value that a deployment has given too is left open.
            self.model.releases.retain(|number, _| *number == self.model.running);
        }
        self.give(&value);
        SERVICES.into_iter().for_each(|service| self.model.replaced(service, &value));
        Ok(())
    }

    fn replace_and_roll_services_back(&mut self) -> Result<(), String> {
        let value = self.new_value();
        self.give(&value);
        let (back, staying) = SERVICES.split_at(1 + self.below(2));
        self.log.push(format!("roll back {back:?}"));
        back.iter().for_each(|service| self.world.roll_back_service(service));
        staying.iter().for_each(|service| self.model.replaced(service, &value));
        Ok(())
    }

    /// The page of a problem offers the last good release before the change that it blames.
    fn replace_and_take_the_offer(&mut self) -> Result<(), String> {
        let history = self.world.history();
        let good = history.iter().rfind(|it| it.state == "succeeded").unwrap().number;
        let value = self.new_value();
        self.give(&value);
        self.roll_back(good)
    }

    fn return_to_a_deployment(&mut self) -> Result<(), String> {
        let others = self.model.releases.keys().filter(|number| **number != self.model.running);
        let others = Vec::from_iter(others.copied());
        if others.is_empty() {
            return Ok(());
        }
        let number = others[self.below(others.len())];
        self.roll_back(number)?;
        self.model.rolled_back(number);
        Ok(())
    }

    fn roll_back(&mut self, to: u64) -> Result<(), String> {
        self.log.push(format!("roll the stack back to {to}"));
        let request = wire::RollbackStackRequest { to, ..Default::default() };
        self.world.roll_back_with(request).map(drop).map_err(|error| error.to_string())
    }

    /// Takes a step, and returns its name with the violation.
    fn step(&mut self) -> Result<(), (&'static str, String)> {
        type Step = fn(&mut User) -> Result<(), String>;
        let steps: [(&str, Step); 9] = [
            ("deploy", User::deploy),
            ("deploy and go back", User::deploy_and_go_back),
            ("deploy behind another", User::deploy_behind_another),
            ("deploy at once", User::deploy_at_once),
            ("replace", User::replace),
            ("replace during a release", User::replace_during_a_release),
            ("replace and roll services back", User::replace_and_roll_services_back),
            ("replace and take the offer", User::replace_and_take_the_offer),
            ("return to a deployment", User::return_to_a_deployment),
        ];
        let (name, step) = steps[self.below(steps.len())];
        self.log.push(format!("--- {name}"));
        let taken = catch_unwind(AssertUnwindSafe(|| step(self)));
        let taken = taken.unwrap_or_else(|_| Err("a command has not done its work".to_owned()));
        taken.and_then(|()| self.compare()).map_err(|violation| (name, violation))
    }

    fn compare(&mut self) -> Result<(), String> {
        self.world.pass(SETTLED);
        let expected = self.model.values.iter().map(|(name, value)| format!("{name}:{value}"));
        let (expected, found) = (Vec::from_iter(expected).join(" "), self.world.reported());
        if found == expected { Ok(()) } else { Err(format!("{found} instead of {expected}")) }
    }

    /// A new service gets a value that the stack uses.
    fn add_a_service(&mut self) -> Result<(), (&'static str, String)> {
        let mut files = Files::of("last", "last");
        files.services.insert(0, ("added", "last".to_owned()));
        self.world.deploy_files(&files);
        let used = BTreeSet::from_iter(self.model.values.values().cloned());
        match self.world.values().get("added") {
            Some(values) if values.is_subset(&used) => Ok(()),
            values => Err(("add a service", format!("{values:?} instead of one of {used:?}"))),
        }
    }
}

fn run(seeds: Range<u64>) {
    let mut violations: BTreeMap<&str, Vec<u64>> = BTreeMap::new();
    for seed in seeds {
        let mut user = User::new(seed);
        let lived = (0..STEPS).try_for_each(|_| user.step()).and_then(|()| user.add_a_service());
        if let Err((step, violation)) = lived {
            println!("{}\nseed {seed}: {violation}\n", user.log.join("\n"));
            violations.entry(step).or_default().push(seed);
        }
    }
    assert!(violations.is_empty(), "the seeds that fail, by their last step: {violations:?}");
}

#[test]
fn tasks_have_the_value_that_was_last_asked_for() {
    run(0..4);
}

#[test]
#[ignore = "about 1,000 steps: make data TRIAL=planners"]
fn tasks_have_the_value_that_was_last_asked_for_with_many_seeds() {
    run(4..130);
}
