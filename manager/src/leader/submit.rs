//! Submits a plan to the Raft log in batches, and bisects a rejected batch to isolate the bad
//! change.

use crate::leader::batch::{AtomicUnit, Batch, Batches};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use std::future::Future;

/// Accepts batches. A trait so that tests need no Raft.
pub(super) trait Log: Sync {
    /// Proposes one batch. On return it is committed, or never will be.
    fn write(&self, batch: &Batch) -> impl Future<Output = BatchResult> + Send;
}

/// Result of one batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum BatchResult {
    /// Applied to the state.
    Committed,
    /// The state changed since it was read, or there is no quorum: plan again.
    Retry,
    /// A change in it is rejected, with the reason.
    Rejected(String),
}

/// Result of all batches of a plan.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct SubmitOutcome {
    /// At least one batch was committed.
    pub(super) written: bool,
    /// Stopped before the last batch.
    pub(super) interrupted: bool,
    /// Units rejected even alone, with the reason.
    pub(super) refused: Vec<(AtomicUnit, String)>,
}

/// Submits all batches, at most `at_a_time` in flight. A rejected one is bisected until the bad
/// unit is alone, and everything else is committed.
pub(super) async fn submit_all(
    log: &impl Log,
    mut batches: Batches,
    at_a_time: usize,
) -> SubmitOutcome {
    let mut outcome = SubmitOutcome::default();
    let mut under_way = FuturesUnordered::new();
    loop {
        while under_way.len() < at_a_time
            && !outcome.interrupted
            && let Some(batch) = batches.next()
        {
            under_way.push(async move { (log.write(&batch).await, batch) });
        }
        let Some((written, batch)) = under_way.next().await else {
            return outcome;
        };
        match written {
            BatchResult::Committed => outcome.written = true,
            // Waits for those in flight; starts no others.
            BatchResult::Retry => outcome.interrupted = true,
            BatchResult::Rejected(reason) => {
                let alone = batches.split(batch);
                outcome.refused.extend(alone.map(|unit| (unit, reason)));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use parking_lot::Mutex;
    use std::collections::BTreeSet;
    use weft_core::fixture::*;
    use weft_core::store::State;
    use weft_proto::CommandId;
    use weft_proto::command::{Change, Command};
    use weft_proto::object::Service;
    use weft_proto::time::Timestamp;

    /// An in-memory log with a limit on the size of entries.
    struct Memory {
        state: Mutex<State>,
        limit: usize,
    }

    impl Log for Memory {
        async fn write(&self, batch: &Batch) -> BatchResult {
            let mut state = self.state.lock();
            let next = state.revision() + 1;
            let id = CommandId::from_entropy(next.into());
            let bytes = batch.command(id, Timestamp::default());
            if bytes.len() > self.limit {
                return BatchResult::Rejected(format!("{} bytes", bytes.len()));
            }
            let applied = weft_core::store::apply(&state, next, &Command::decode(&bytes).unwrap());
            *state = applied.state;
            match applied.result {
                Ok(_) => BatchResult::Committed,
                Err(conflict) => BatchResult::Rejected(conflict.message),
            }
        }
    }

    async fn write(memory: &Memory, changes: Vec<Change>, at_a_time: usize) -> SubmitOutcome {
        let state = memory.state.lock().clone();
        let batches = Batches::new(&state, changes, BTreeSet::new());
        submit_all(memory, batches, at_a_time).await
    }

    fn memory(services: &[&Service]) -> Memory {
        let services = services.iter().map(|one| Service::clone(one).into());
        Memory { state: Mutex::new(state(services.collect())), limit: 1 << 20 }
    }

    #[tokio::test]
    async fn oversized_task_blocks_no_other() {
        let (web, mut huge) = (service(1, 1), service(2, 1));
        huge.spec.task.env = vec!["x".repeat(1 << 20)];
        let memory = memory(&[&web]);
        let mut changes: Vec<Change> =
            (1..=2500).map(|n| Change::create(task(n.into(), &web).slot(n))).collect();
        changes.insert(1200, Change::create(task(9999, &huge)));
        let outcome = write(&memory, changes, 4).await;
        assert!(outcome.written && !outcome.interrupted);
        let refused: Vec<AtomicUnit> = outcome.refused.iter().map(|(unit, _)| *unit).collect();
        assert_eq!(refused, [AtomicUnit::Slot(huge.id, 1)]);
        assert_eq!(memory.state.lock().tasks().count(), 2500);
    }

    #[tokio::test]
    async fn rejected_service_blocks_only_its_own_tasks() {
        let [mut web, mut db, mail] = [1, 2, 3].map(|n| service(n, 1));
        let port = |target| tcp_port(30_000, target);
        let memory = memory(&[&web, &db, &mail]);
        for one in [&mut web, &mut db] {
            one.meta.version = memory.state.lock().service(one.id).unwrap().meta.version;
            one.ports = vec![port(80)];
        }
        let tasks = [(1, &web), (2, &db), (3, &mail)];
        let tasks = tasks.map(|(n, service)| Change::create(task(n, service)));
        let changes = [Change::update(web.clone()), Change::update(db.clone())];
        let outcome = write(&memory, [changes.to_vec(), tasks.to_vec()].concat(), 1).await;
        let reason = "port 30000/tcp belongs to service svc1".to_owned();
        let own = AtomicUnit::Object(weft_proto::object::ObjectKey::Service(db.id));
        assert_eq!(outcome.refused, [(own, reason)]);
        let state = memory.state.lock().clone();
        let with_tasks: BTreeSet<_> = state.tasks().map(|task| task.service).collect();
        assert_eq!(with_tasks, [web.id, mail.id].into());
    }

    #[tokio::test]
    async fn no_batch_starts_after_a_conflict() {
        struct Raced(Mutex<usize>);
        impl Log for Raced {
            async fn write(&self, _: &Batch) -> BatchResult {
                *self.0.lock() += 1;
                BatchResult::Retry
            }
        }
        let (web, log) = (service(1, 1), Raced(Mutex::new(0)));
        let changes = (1..=2500).map(|n| Change::create(task(n.into(), &web).slot(n)));
        let batches = Batches::new(&State::default(), changes.collect(), BTreeSet::new());
        let outcome = submit_all(&log, batches, 1).await;
        assert!(outcome.interrupted && !outcome.written);
        assert_eq!(*log.0.lock(), 1);
    }
}
