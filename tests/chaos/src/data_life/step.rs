//! Draws the next step.

use crate::data_life::observation::{Name, TARGETS, service_of};
use crate::rng::SeededRng;

/// Something that the user does, or that happens to the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Write(Name),
    Backup(Name),
    BackUpState,
    ChangeLabel(Name),
    UpdateStandby(Name),
    Promote(Name),
    Move(Name),
    Restore(Name),
    RestoreWithSiblings(Name),
    RestoreEarlier(Name),
    RestoreAsCopy(Name),
    /// Removes a service with its volumes, and creates them again.
    Recreate(Name),
    UseEmpty(Name),
    RemoveFormerBackup(Name),
    Verify(Name),
    MakeDefault(Name),
    Reattach(Name),
    ForgetMissing(Name),
    /// A backup while the targets refuse writes.
    RefusedBackup(Name),
    /// A backup or a restore while a target is not mounted.
    Unmount(Name, Name),
    LoseSnapshots(Name),
    /// Cuts the power of the machine with this volume's task. A manager comes back at once.
    PowerCut(Name),
    PowerOn,
    /// Replaces the machine that is off.
    RemoveNode,
    FollowAdvice,
    Recover(Recovery),
    Rehearse,
}

/// A way to get a cluster back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Recovery {
    /// The manager is lost: `cluster restore FILE`.
    File,
    /// The manager is lost: `cluster restore --from TARGET --state-only`.
    StateOnly(Name),
    /// All machines are lost: `cluster restore --from TARGET`.
    Full(Name),
    /// One of two managers is lost: `cluster init --force-new-cluster`.
    NewCluster,
}

/// What decides which steps make sense.
#[derive(Clone, Copy, Debug)]
pub(super) struct Situation {
    /// The volume that the step is about, if it is about one.
    pub(super) volume: Name,
    pub(super) machine_is_off: bool,
    pub(super) task_waits: bool,
}

pub(super) fn pick<T: Clone>(rng: &mut SeededRng, items: &[T]) -> Option<T> {
    items.get(rng.index(items.len())).cloned()
}

pub(super) fn draw(rng: &mut SeededRng, situation: Situation) -> Step {
    let volume = situation.volume;
    let target = TARGETS[rng.index(TARGETS.len())];
    let service = service_of(volume).0;
    // Those that build up history come most often.
    let mut steps = vec![
        (10, Step::Write(volume)),
        (36, Step::Backup(volume)),
        (20, Step::ChangeLabel(volume)),
        (4, Step::Promote(volume)),
        (6, Step::Restore(volume)),
        (6, Step::RestoreWithSiblings(volume)),
        (4, Step::RestoreEarlier(volume)),
        (4, Step::RestoreAsCopy(volume)),
        (2, Step::UseEmpty(volume)),
        (2, Step::RemoveFormerBackup(volume)),
        (4, Step::Verify(volume)),
        (2, Step::ForgetMissing(target)),
        (2, Step::RefusedBackup(volume)),
        (3, Step::Unmount(target, volume)),
        (4, Step::LoseSnapshots(volume)),
    ];
    if situation.machine_is_off {
        steps.extend([(30, Step::PowerOn), (90, Step::RemoveNode)]);
    } else {
        steps.extend([
            (4, Step::BackUpState),
            (16, Step::UpdateStandby(volume)),
            (6, Step::Move(volume)),
            (5, Step::Recreate(service)),
            (1, Step::MakeDefault(target)),
            (2, Step::Reattach(target)),
            (10, Step::PowerCut(volume)),
            (2, Step::Recover(Recovery::File)),
            (3, Step::Recover(Recovery::StateOnly(target))),
            (3, Step::Recover(Recovery::Full(target))),
            (2, Step::Recover(Recovery::NewCluster)),
            (3, Step::Rehearse),
        ]);
    }
    if situation.task_waits {
        steps.push((if situation.machine_is_off { 60 } else { 200 }, Step::FollowAdvice));
    }
    let all: Vec<Step> =
        steps.into_iter().flat_map(|(weight, step)| std::iter::repeat_n(step, weight)).collect();
    all[rng.index(all.len())]
}
