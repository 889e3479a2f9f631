//! Chooses the steps of a seed, and writes the Compose file of a release.

use crate::rng::SeededRng;
use serde_json::{Value, json};
use std::path::Path;
use std::time::Duration;

pub(super) const IMAGE: &str = "app:1";

/// Counts the versions of a stack's code and secret. A migration is named after the one that adds it.
pub(super) type Version = u32;

/// What is wrong with a bad release. `app.sh` knows these names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Flaw {
    ListensOnLoopback,
    NeverListens,
    ExitsAtOnce,
    WorkerExitsAtOnce,
    ExitsSoon,
    WorkerExitsSoon,
    Answers500,
    MigrationFails,
    MissingImage,
    MissingCommand,
}

const KINDS_OF_FLAWS: [&[Flaw]; 6] = [
    &[Flaw::ListensOnLoopback, Flaw::NeverListens],
    &[Flaw::ExitsAtOnce, Flaw::WorkerExitsAtOnce],
    &[Flaw::ExitsSoon, Flaw::WorkerExitsSoon],
    &[Flaw::Answers500],
    &[Flaw::MigrationFails],
    &[Flaw::MissingImage, Flaw::MissingCommand],
];

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Change {
    pub(super) flaw: Option<Flaw>,
    pub(super) migrates: bool,
}

/// What happens once the first task of a release has started.
#[derive(Clone, Copy, Debug)]
pub(super) enum Meanwhile {
    Nothing,
    KillClient(Duration),
    KillLeader(Duration),
    /// Good releases follow.
    Deploy {
        count: u64,
        migrates: bool,
    },
    Rollback,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Step {
    Deploy(Change, Meanwhile),
    Canary {
        migrates: bool,
        promote: bool,
    },
    Rollback,
    /// Holds a random number, which picks one of the good releases in the history.
    RollbackTo(usize),
    Restart(&'static str),
}

impl Step {
    pub(super) const GOOD: Step =
        Step::Deploy(Change { flaw: None, migrates: false }, Meanwhile::Nothing);

    pub(super) fn choose(rng: &mut SeededRng) -> Step {
        let kind = KINDS_OF_FLAWS[rng.index(KINDS_OF_FLAWS.len())];
        let migrates = rng.percent(35);
        let good = Change { flaw: None, migrates };
        let bad = Change { flaw: Some(kind[rng.index(kind.len())]), migrates };
        let any = if rng.percent(30) { bad } else { good };
        let delay = rng.millis(0..=6000);
        match rng.below(100) {
            0..14 => Step::Deploy(good, Meanwhile::Nothing),
            14..48 => Step::Deploy(bad, Meanwhile::Nothing),
            48..58 => Step::Deploy(any, Meanwhile::KillClient(delay)),
            // Rare, because it hits the steps of all other stacks too.
            58..61 => Step::Deploy(any, Meanwhile::KillLeader(delay)),
            61..71 => Step::Deploy(
                Change { migrates: rng.percent(70), ..any },
                Meanwhile::Deploy { count: 1 + rng.below(2), migrates: rng.percent(60) },
            ),
            71..75 => Step::Deploy(good, Meanwhile::Rollback),
            75..82 => Step::Canary { migrates, promote: rng.percent(50) },
            82..88 => Step::Rollback,
            88..94 => Step::RollbackTo(rng.index(1000)),
            _ => Step::Restart(if rng.percent(70) { "web" } else { "worker" }),
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Release {
    pub(super) version: Version,
    pub(super) flaw: Option<Flaw>,
    pub(super) migration: Version,
}

impl Release {
    /// Whether its flaw shows only after it has received requests.
    pub(super) fn costs_requests(&self) -> bool {
        matches!(self.flaw, Some(Flaw::ExitsSoon | Flaw::Answers500))
    }

    pub(super) fn compose_file(&self, stack: &str, replicas: usize, journal: &Path) -> Value {
        let task = |command: String| {
            let volumes = [format!("{}:/journal:ro", journal.display())];
            json!({"image": IMAGE, "pull_policy": "never", "command": command, "volumes": volumes})
        };
        let flaw = self.flaw.map(|flaw| format!("{flaw:?}")).unwrap_or_default();
        let [mut web, worker] = ["web", "worker"].map(|role| {
            let mut service = task(format!("/app {role} {} {flaw}", self.version));
            service["secrets"] = json!(["key"]);
            service["depends_on"] =
                json!({"migrate": {"condition": "service_completed_successfully"}});
            service
        });
        let route = json!({"weft.http.host": format!("{stack}.test"), "weft.http.port": "80"});
        web["deploy"] = json!({"replicas": replicas, "labels": route});
        if self.flaw == Some(Flaw::MissingImage) {
            web["image"] = json!("app:missing");
        } else if self.flaw == Some(Flaw::MissingCommand) {
            web["command"] = json!("/missing");
        }
        // Long enough for another command to arrive, which the first migration need not be.
        let seconds = if self.migration == 1 { 0 } else { 6 };
        let code = u8::from(self.flaw == Some(Flaw::MigrationFails));
        let migrate = task(format!("/app migrate {} {seconds} {code}", self.migration));
        json!({
            "services": {"web": web, "worker": worker, "migrate": migrate},
            "secrets": {"key": {"file": "key"}},
        })
    }
}
