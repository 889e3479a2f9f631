//! Keeps a task from starting on lost data, or beside another writer. Managers decide from reports
//! that may be seconds old; this looks at the disk just before the start.

use crate::task::{DataGuard, Waiting};
use crate::volumes::NodeData;
use crate::volumes::inventory::Inventory;
use async_trait::async_trait;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use weft_proto::TaskId;
use weft_proto::object::{Content, ImageDataCheck, Task};
use weft_proto::reason::TaskMessage;
use weft_proto::spec::DataSource;
use weft_runtime::Hold;

/// Interval at which a waiting task's data is inspected again, if nothing else happens.
const RECHECK: Duration = Duration::from_secs(2);

#[async_trait]
impl DataGuard for NodeData {
    async fn before_prepare(&self, id: TaskId, waiting: &Waiting) -> Option<BTreeSet<DataSource>> {
        loop {
            let changed = self.next_change();
            match self.sources_with_data(&self.wanted(id)?).await {
                Ok(sources) => return Some(sources),
                Err(reason) => waiting.show(reason),
            }
            changed.await;
        }
    }

    async fn image_check(
        &self,
        id: TaskId,
        with_data: &BTreeSet<DataSource>,
    ) -> Option<ImageDataCheck> {
        self.check_of(self.wanted(id).filter(|task| task.checks_image_volumes)?, with_data).await
    }

    async fn after_prepare(&self, id: TaskId, had_data: &BTreeSet<DataSource>) {
        let Some(task) = self.wanted(id).filter(|task| task.spec.image.is_some()) else { return };
        let mut inventory = self.inventory.lock().await;
        inventory.survey.list(&*self.runtime).await;
        let sources = inventory.sources(&task).into_keys();
        for source in sources.filter(|source| !had_data.contains(source)) {
            if matches!(source, DataSource::Volume(_)) {
                inventory.populated(&task, &source).await;
                inventory.refresh(&source, false).await;
            }
        }
        self.publish(&inventory);
    }

    async fn before_start(&self, id: TaskId, waiting: &Waiting) -> Option<()> {
        loop {
            let changed = self.next_change();
            match self.admit(&self.wanted(id)?).await {
                Ok(number) => return self.until_stored(id, number).await,
                Err(reason) => waiting.show(reason),
            }
            changed.await;
        }
    }

    fn may_have_image_data(&self, task: &Task) -> bool {
        if task.spec.image.is_none() {
            return false;
        }
        let prefix = task.volume_prefix();
        let is_its = |name: &String| name.starts_with(&prefix) && task.keeps_image_volume(name);
        self.link.report.borrow().names.as_ref().is_none_or(|names| names.iter().any(is_its))
    }

    async fn was_paused(&self, id: TaskId, since: Instant) -> bool {
        self.pauses.was_paused(id, since).await
    }
}

impl NodeData {
    fn wanted(&self, id: TaskId) -> Option<Task> {
        self.desired.borrow().tasks.get(&id).filter(|task| task.is_wanted()).cloned()
    }

    /// Returns a future that ends when something has changed since this call that a task may be
    /// waiting for.
    pub(crate) fn next_change(&self) -> impl Future<Output = ()> + use<> {
        let (mut desired, mut tasks) = (self.desired.clone(), self.runtime.changes());
        let mut report = self.link.report.subscribe();
        desired.mark_unchanged();
        tasks.mark_unchanged();
        async move {
            tokio::select! {
                Ok(()) = desired.changed() => {}
                Ok(()) = tasks.changed() => {}
                Ok(()) = report.changed() => {}
                () = sleep(RECHECK) => {}
            }
        }
    }

    /// Returns the sources of a task that have data, or why it has to wait.
    async fn sources_with_data(&self, task: &Task) -> Result<BTreeSet<DataSource>, TaskMessage> {
        if !may_have_data(task) {
            return Ok(BTreeSet::new());
        }
        // Already now, so that its predecessor is not stopped for it. The preparation reports an engine
        // that does not answer.
        if let Ok(Some(reason)) = self.foreign_writer(task).await {
            return Err(reason);
        }
        let mut inventory = self.inventory.lock().await;
        if !inventory.sources(task).is_empty() {
            inventory.load()?;
            self.check(&mut inventory, task).await?;
        }
        let sources = inventory.sources(task).into_keys();
        Ok(sources.filter(|source| !is_empty(&inventory, source)).collect())
    }

    /// Makes a task the writer of its data, or returns why it has to wait. Returns the number of the
    /// report that the managers must have before it starts; 0: none.
    async fn admit(&self, task: &Task) -> Result<u64, TaskMessage> {
        if !may_have_data(task) {
            return Ok(0);
        }
        // The tool that starts a container again has its volumes mounted, and waits for the start.
        if self.runtime.hold(task.id) != Some(Hold::Released)
            && let Some(reason) = self.foreign_writer(task).await?
        {
            return Err(reason);
        }
        let shared = self.confirm_overlap(task).await;
        let inventory = &mut *self.inventory.lock().await;
        if inventory.sources(task).is_empty() {
            return Ok(0);
        }
        inventory.load()?;
        let ledger = &inventory.ledger;
        let is_held =
            |name: &str| ledger.seals.contains_key(name) || ledger.swaps.contains_key(name);
        if let Some(source) = inventory.sources(task).keys().find(|source| is_held(source.as_str()))
        {
            let source = source.describe();
            return Err(TaskMessage::waiting_for_data(&format!(
                "{source} is being moved or replaced"
            )));
        }
        let desired = Arc::clone(&self.desired.borrow());
        let seen = self.runtime.observe();
        if let Some((other, source)) = inventory.other_writer(task, &shared, &desired, &seen) {
            let source = source.describe();
            return Err(
                format!("waiting for the previous {other} to stop: both use {source}").into()
            );
        }
        // The previous task may have emptied a volume itself.
        inventory.update(&desired, &seen, false).await;
        self.check(inventory, task).await?;
        inventory.admit(task).await;
        self.keep_reserve(inventory).await;
        let has_new_volume = task.data_epoch.is_some()
            && task.data_mounts(None).iter().any(|mount| {
                mount.writable && mount.volume.is_some() && is_empty(inventory, &mount.source)
            });
        // Of a task that restarts in place, the managers know that already.
        let is_first_start = task.status.state < weft_proto::task_state::TaskState::Running;
        let number = if has_new_volume && is_first_start { inventory.next_number() } else { 0 };
        let saved = inventory.save().await;
        saved.map_err(|error| format!("cannot record which data it uses: {error}"))?;
        self.publish(inventory);
        Ok(number)
    }

    /// Inspects the data of a task, and returns why it must not be used.
    async fn check(&self, inventory: &mut Inventory, task: &Task) -> Result<(), TaskMessage> {
        inventory.survey.list(&*self.runtime).await;
        inventory.note_stops(&self.runtime.observe());
        let mut checked = Ok(());
        for source in inventory.sources(task).into_keys() {
            inventory.refresh_for(task, &source).await;
            if !inventory.is_tracked(&source) {
                continue;
            }
            let (data, node) = (source.describe(), &self.hostname);
            let (problem, empty) = match inventory.content(&source) {
                Some(Content::Missing) => (format!("node {node} no longer has {data}"), " --empty"),
                Some(Content::Emptied) => (format!("{data} is empty, but had data"), " --empty"),
                Some(Content::Replaced) => {
                    (format!("{data} was removed and created again, with other files"), "")
                }
                Some(Content::Absent | Content::Empty) if has_left(inventory, task, &source) => {
                    (format!("{data} has moved away from node {node}"), " --empty")
                }
                Some(_) => continue,
                None => {
                    return Err(format!("waiting for {data}, which cannot be inspected now").into());
                }
            };
            checked = Err(TaskMessage::waiting_for_data(&format!(
                "{problem}; `weft volume use {source} {node}{empty}` starts with what is there now"
            )));
        }
        if checked.is_err() {
            self.publish(inventory);
        }
        checked
    }

    /// Waits until the managers know that a task uses a volume that is still empty. If this node
    /// failed before that, they would start its successor elsewhere without the data.
    async fn until_stored(&self, id: TaskId, number: u64) -> Option<()> {
        let (mut desired, mut requests) = (self.desired.clone(), self.link.requests.subscribe());
        loop {
            desired.mark_unchanged();
            self.wanted(id)?;
            if requests.borrow_and_update().as_ref().map_or(0, |known| known.stored) >= number {
                return Some(());
            }
            tokio::select! {
                changed = desired.changed() => changed.ok()?,
                changed = requests.changed() => changed.ok()?,
            }
        }
    }
}

/// Checks whether a task was sent here for data that has gone to another node. A state from a backup
/// does not know that, whereas any later decision gives the task a higher epoch.
fn has_left(inventory: &Inventory, task: &Task, source: &DataSource) -> bool {
    let ledger = &inventory.ledger;
    let is_chosen = ledger.records.get(source).is_some_and(|record| record.choice() != 0);
    let mut spares =
        ledger.spares.values().filter(|it| it.is_complete() && it.volume == source.as_str());
    !is_chosen
        && task
            .data_epoch
            .is_some_and(|epoch| spares.any(|it| it.replicas.get(&task.replica()) == Some(&epoch)))
}

/// Images may declare volumes.
fn may_have_data(task: &Task) -> bool {
    task.spec.image.is_some() || !task.spec.mounts.is_empty()
}

fn is_empty(inventory: &Inventory, source: &DataSource) -> bool {
    matches!(inventory.content(source), Some(Content::Absent | Content::Empty))
}
