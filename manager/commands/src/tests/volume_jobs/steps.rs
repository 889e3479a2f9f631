//! Takes the single steps of jobs about the volume `db`.

use crate::tests::world::World;
use weft_core::fixture;
use weft_core::fixture::{node, node_id, service};
use weft_core::volume_jobs::{Answer, JobError, Planner, Report, advance, cancel, record};
use weft_core::volumes::current_copies;
use weft_proto::command::Change;
use weft_proto::object::{
    BackupRecord, Content, DataCopy, JobEvent, Node, NodeState, Service, VolumeJob,
};
use weft_proto::spec::DataSource;
use weft_proto::task_state::TaskState;
use weft_proto::{BackupRepositoryId, NodeId, VolumeId, VolumeJobId};

/// A service with one replica and the volume `db`.
pub(super) fn database() -> Service {
    let mut service = service(1, 1);
    service.spec.task.mounts = vec![fixture::volume_mount("db", "/data")];
    service
}

fn copy_of(node: &mut Node) -> &mut DataCopy {
    node.description.volumes.insert("db".to_owned());
    node.description.data.copies.entry(DataSource::Volume("db".to_owned())).or_default()
}

impl World {
    /// The workers n1 and n2, and the manager n3. The services run on n1.
    pub(super) fn for_jobs(services: Vec<Service>) -> World {
        let mut world = World::new(vec![node(1).into()]);
        world.manual_jobs = true;
        world.apply(services.into_iter().map(Change::create).collect());

        world.apply(vec![Change::create(node(2)), Change::create(fixture::manager(3))]);
        world
    }

    /// Writes changes, and lets the planner and the nodes react until nothing changes.
    pub(super) fn apply(&mut self, changes: Vec<Change>) {
        self.write(changes);
        while self.write(self.data_reports()) || !self.run(1) {
            assert!(self.view().revision() < 10_000, "the cluster does not come to rest");
        }
    }

    /// Returns the data that running tasks and choices leave.
    fn data_reports(&self) -> Vec<Change> {
        let (view, mut changes) = (self.view(), Vec::new());
        for known in view.nodes().filter(|node| node.status.state == NodeState::Ready) {
            let mut node = Node::clone(known);
            for choice in std::mem::take(&mut node.data_choices).into_values() {
                copy_of(&mut node).replicas.extend(choice.replicas);
                copy_of(&mut node).choice = choice.id;
            }
            for task in view
                .tasks_of_node(known.id)
                .filter(|it| it.is_wanted() && it.status.state == TaskState::Running)
            {
                let copy = copy_of(&mut node);
                copy.content = Content::Data;
                let epoch = copy.replicas.entry(task.replica()).or_default();
                *epoch = task.data_epoch.unwrap_or_default().max(*epoch);
            }
            if node != **known {
                changes.push(Change::update(node));
            }
        }
        changes
    }

    pub(super) fn wait(&mut self, minutes: u64) {
        self.sleep(60 * minutes);
        self.apply(Vec::new());
    }

    pub(super) fn edit_node(&mut self, n: u128, change: impl FnOnce(&mut Node)) {
        self.change_node(node_id(n), change);
        self.apply(Vec::new());
    }

    /// Stops the database, since a running task always leaves data, and has n1 report no files.
    pub(super) fn delete_all_files(&mut self) {
        let known = Service::clone(self.view().service(database().id).unwrap());
        self.apply(vec![Change::update(Service { stopped: true, ..known })]);
        self.edit_node(1, |node| copy_of(node).content = Content::Empty);
        assert!(self.current().is_empty());
    }

    /// Has n1 report an empty volume, to which a task may have written since.
    pub(super) fn report_empty_but_in_use(&mut self) {
        self.delete_all_files();
        self.edit_node(1, |node| copy_of(node).in_use = true);
    }

    pub(super) fn power(&mut self, n: u128, state: NodeState) {
        self.edit_node(n, |node| node.status.state = state);
    }

    /// Returns the nodes that are up and have a task in this state.
    pub(super) fn nodes_with(&self, state: TaskState) -> Vec<NodeId> {
        let view = self.view();
        let nodes = view.tasks().filter(|task| task.status.state == state).filter_map(|it| it.node);
        nodes.filter(|id| view.node(*id).unwrap().status.state == NodeState::Ready).collect()
    }

    pub(super) fn hosts(&self) -> Vec<NodeId> {
        self.nodes_with(TaskState::Running)
    }

    /// Returns the nodes with current data.
    pub(super) fn current(&self) -> Vec<NodeId> {
        current_copies(&self.view(), "db").iter().map(|copy| copy.node).collect()
    }

    pub(super) fn start(
        &mut self,
        plan: impl FnOnce(Planner<'_>) -> Result<VolumeJob, JobError>,
    ) -> Result<VolumeJobId, JobError> {
        let view = self.view();
        let id = VolumeJobId::from_entropy(view.revision().into());
        let job = plan(Planner { state: &view, id, now: self.now() })?;
        self.apply(vec![Change::create(job)]);
        Ok(id)
    }

    pub(super) fn job(&self, id: VolumeJobId) -> VolumeJob {
        VolumeJob::clone(self.view().volume_job(id).unwrap())
    }

    pub(super) fn advance(&mut self, id: VolumeJobId) {
        let changes =
            advance(&self.view(), &self.job(id), self.now(), &mut || VolumeId::from_entropy(9));
        self.apply(changes);
    }

    pub(super) fn cancel(&mut self, id: VolumeJobId) {
        let changes = cancel(&self.view(), &self.job(id), self.now()).unwrap();
        self.apply(changes);
    }

    /// Has a node report an event, with a backup of this moment unless that is a failure. Returns whether
    /// that had an effect.
    pub(super) fn report(&mut self, id: VolumeJobId, node: NodeId, event: JobEvent) -> bool {
        let view = self.view();
        let known = self.job(id).target.and_then(|id| view.backup_repository(id, Some("db")));
        let mut backups = known.map(|known| known.backups.clone()).unwrap_or_default();
        let error = if event == JobEvent::Failed {
            "the disk is full"
        } else {
            backups.push(BackupRecord {
                snapshot: "ab".to_owned(),
                at: self.now(),
                ..BackupRecord::default()
            });
            ""
        };
        let revision = view.revision();
        self.send(
            id,
            &Report {
                token: 7,
                error: error.to_owned(),
                backups: vec![backups],
                ..Report::of(node, event)
            },
        );
        self.view().revision() != revision
    }

    pub(super) fn send(&mut self, id: VolumeJobId, report: &Report) -> Answer {
        let view = self.view();
        let mut ids = u128::from(view.revision()) << 8..;
        let mut new_id = || BackupRepositoryId::from_entropy(ids.next().unwrap());
        let (changes, answer) = record(&view, &self.job(id), report, self.now(), &mut new_id);
        self.apply(changes);
        answer
    }

    /// Has n2 install the copy of a job that switches.
    pub(super) fn install(&mut self, id: VolumeJobId) {
        let mut job = self.job(id);
        let (replicas, choice) = (job.volumes.remove(0).replicas, job.choice);
        self.edit_node(2, |node| {
            *copy_of(node) =
                DataCopy { content: Content::Data, replicas, choice, ..DataCopy::default() };
        });
    }
}
