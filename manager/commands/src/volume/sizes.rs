//! Decides which nodes to ask for the sizes of volumes, and joins their reports. Pure.

use crate::error::ApiError;
use crate::volume::data_copies::is_down;
use crate::volume::list_all;
use crate::volume::size_history::{Moves, moves};
use std::collections::BTreeMap;
use weft_core::caller::Scope;
use weft_core::store::State;
use weft_proto::object::Content;
use weft_proto::stats::{Range, history_end};
use weft_proto::time::Timestamp;
use weft_proto::wire::volume_size_query::Source;
use weft_proto::{NodeId, wire};

/// The report of each node that was asked, or why there is none.
pub type Reports = BTreeMap<NodeId, Result<wire::NodeVolumeSizes, &'static str>>;

/// The copies whose sizes a caller has asked for, and may see.
#[derive(Debug)]
pub struct Wanted {
    by_node: BTreeMap<NodeId, Vec<Source>>,
    moves: Moves,
    range_seconds: u64,
    sees_machines: bool,
    with_disks: bool,
}

impl Wanted {
    /// Finds the copies of one volume, or of all in `scope`.
    pub fn find(
        state: &State,
        scope: &Scope,
        request: &wire::GetVolumeSizesRequest,
    ) -> Result<Self, ApiError> {
        if request.range_seconds > 0 && request.target.is_empty() {
            return Err(ApiError::Incomplete("volume whose history is wanted"));
        }
        let sees_machines = scope.only().is_none();
        let with_disks = sees_machines && request.target.is_empty();
        let mut by_node: BTreeMap<NodeId, Vec<Source>> = BTreeMap::new();
        if with_disks {
            by_node.extend(state.nodes().map(|node| (node.id, Vec::new())));
        }
        let without_files = [Content::Absent, Content::Missing, Content::Shared].map(Content::name);
        for listing in list_all(state, scope, &request.target)? {
            let volume = state.volume_named(&listing.source);
            let created_ms = volume.map_or(0, |volume| volume.meta.created_at.as_millis());
            for copy in &listing.copies {
                if let Ok(node) = copy.node_id.parse::<NodeId>()
                    && !without_files.contains(&copy.state.as_str())
                {
                    let source = Source { name: listing.source.clone(), created_ms };
                    by_node.entry(node).or_default().push(source);
                }
            }
        }
        Ok(Wanted {
            by_node,
            moves: moves(state),
            range_seconds: request.range_seconds,
            sees_machines,
            with_disks,
        })
    }

    /// Returns the question for each node, except those that are known not to answer.
    pub fn queries(&self, state: &State) -> Vec<(NodeId, wire::VolumeSizeQuery)> {
        let mut asked = self.by_node.clone();
        for (id, sources) in &self.by_node {
            for source in sources {
                if let Some(moved) = self.moves.get(&(*id, source.name.clone())) {
                    asked.entry(moved.from).or_default().push(source.clone());
                }
            }
        }
        let mut queries = Vec::new();
        for (id, sources) in asked {
            if state.node(id).is_some_and(|node| !is_down(node)) {
                let range_seconds = self.range_seconds;
                queries.push((id, wire::VolumeSizeQuery { sources, range_seconds }));
            }
        }
        queries
    }

    /// Lists every copy, with its size or the reason why it has none.
    pub fn join(
        self,
        state: &State,
        reports: &Reports,
        now: Timestamp,
    ) -> wire::GetVolumeSizesResponse {
        let (range, end) = (Range::covering(self.range_seconds), history_end(now));
        let mut response = wire::GetVolumeSizesResponse {
            step_seconds: range.step.as_secs(),
            end_ms: end.as_millis(),
            ..wire::GetVolumeSizesResponse::default()
        };
        let mut reported: BTreeMap<(NodeId, &str), &wire::CopySize> = BTreeMap::new();
        for (id, report) in reports {
            let copies = report.iter().flat_map(|report| &report.copies);
            reported.extend(copies.map(|copy| ((*id, copy.source.as_str()), copy)));
        }
        for (id, sources) in self.by_node {
            let Some(node) = state.node(id) else { continue };
            let (node_id, hostname) = (id.to_string(), node.description.hostname.clone());
            let (disks, silence) = match reports.get(&id) {
                Some(Ok(report)) => (report.disks.clone(), None),
                Some(Err(why)) => (Vec::new(), Some(*why)),
                None => (Vec::new(), Some("the node is down")),
            };
            for Source { name, .. } in sources {
                let mut copy =
                    reported.get(&(id, name.as_str())).copied().cloned().unwrap_or_default();
                if let Some(moved) = self.moves.get(&(id, name.clone()))
                    && let Some(old) = reported.get(&(moved.from, name.as_str()))
                {
                    moved.add_past(&mut copy, old, range, end);
                }
                if copy.bytes.is_none() && copy.problem.is_empty() {
                    silence.unwrap_or("it was not measured yet").clone_into(&mut copy.problem);
                }
                if !self.sees_machines {
                    copy.disk.clear();
                }
                let node_id = node_id.clone();
                response.copies.push(wire::CopySize { source: name, node_id, ..copy });
            }
            if self.with_disks {
                response.disks.extend(disks.into_iter().map(|disk| wire::DiskUse {
                    node_id: node_id.clone(),
                    hostname: hostname.clone(),
                    ..disk
                }));
                let silent = |reason: &str| wire::SilentNode {
                    node_id,
                    hostname,
                    reason: reason.to_owned(),
                };
                response.silent.extend(silence.map(silent));
            }
        }
        response
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_core::fixture::{name, node, state};
    use weft_proto::object::{
        JobKind, JobPhase, JobVolume, Meta, NodeState, Object, Volume, VolumeCopy, VolumeJob,
    };
    use weft_proto::spec::{STACK_LABEL, VolumeSpec};
    use weft_proto::{VolumeId, VolumeJobId};

    /// Stack `shop` has a volume on nodes 1 and 2, of which 2 is down. `blog` has one on node 1.
    fn cluster() -> State {
        let mut nodes = [node(1), node(2)];
        nodes[1].status.state = NodeState::Down;
        let mut objects: Vec<Object> = Vec::new();
        for (n, stack, copies) in [(1, "shop", 2), (2, "blog", 1)] {
            let name = format!("{stack}_db");
            let mut spec = VolumeSpec::try_from(wire::VolumeSpec {
                name: name.clone(),
                ..wire::VolumeSpec::default()
            })
            .unwrap();
            spec.labels.insert(STACK_LABEL.to_owned(), stack.to_owned());
            for node in &mut nodes[..copies] {
                node.description.volumes.insert(name.clone());
            }
            objects.push(Object::from(Volume {
                meta: Meta::default(),
                id: VolumeId::from_entropy(n),
                spec,
                slot: None,
                copies: nodes[..copies].iter().map(|it| (it.id, VolumeCopy::default())).collect(),
                dump_author: None,
                replaced_at: None,
                hostnames: Default::default(),
            }));
        }
        objects.extend(nodes.map(Object::from));
        state(objects)
    }

    /// Node 1 reports these volumes, whatever it is asked.
    fn sizes(scope: &Scope, reported: &[&str]) -> wire::GetVolumeSizesResponse {
        let state = cluster();
        let wanted = Wanted::find(&state, scope, &Default::default()).unwrap();
        let asked: Vec<NodeId> = wanted.queries(&state).into_iter().map(|(id, _)| id).collect();
        assert_eq!(asked, [node(1).id], "nobody waits for a node that is down");
        let copy = |source: &&str| wire::CopySize {
            source: (*source).to_owned(),
            bytes: Some(7),
            disk: "/".to_owned(),
            ..Default::default()
        };
        let copies = reported.iter().map(copy).collect();
        let report = wire::NodeVolumeSizes { copies, disks: vec![wire::DiskUse::default()] };
        wanted.join(&state, &Reports::from([(node(1).id, Ok(report))]), Timestamp::default())
    }

    #[test]
    fn a_copy_has_a_size_or_the_reason_why_not() {
        let sizes = sizes(&Scope::Root, &["shop_db"]);
        let mut found: Vec<_> =
            sizes.copies.iter().map(|it| (it.bytes, it.problem.as_str())).collect();
        found.sort_unstable();
        let unknown = [(None, "it was not measured yet"), (None, "the node is down")];
        assert_eq!(found, [unknown[0], unknown[1], (Some(7), "")]);
        assert_eq!((sizes.disks.len(), sizes.silent.len()), (1, 1));
    }

    #[test]
    fn a_user_of_a_stack_learns_nothing_about_disks_or_other_volumes() {
        let shop = Scope::stack(name("shop"));
        let sizes = sizes(&shop, &["shop_db", "blog_db"]);
        assert_eq!((sizes.copies.len(), sizes.disks.len(), sizes.silent.len()), (2, 0, 0));
        assert!(sizes.copies.iter().all(|it| it.source == "shop_db" && it.disk.is_empty()));
        let request = wire::GetVolumeSizesRequest { target: "blog_db".into(), range_seconds: 60 };
        assert!(Wanted::find(&cluster(), &shop, &request).is_err());
    }

    #[test]
    fn a_volume_keeps_its_history_and_growth_when_it_moves() {
        let (old, mut new) = (node(1), node(2));
        let (from, to) = (old.id, new.id);
        new.description.volumes.insert("db".to_owned());
        let (id, volumes) = (VolumeJobId::from_entropy(1), vec![JobVolume::named("db")]);
        let job = VolumeJob {
            phase: JobPhase::Done,
            from: Some(from),
            to: Some(to),
            ..VolumeJob::new(id, JobKind::Move, volumes, Timestamp::from_millis(80_000))
        };
        let state = state(vec![Object::from(old), Object::from(new), Object::from(job)]);
        let request = wire::GetVolumeSizesRequest { target: "db".into(), range_seconds: 120 };
        let wanted = Wanted::find(&state, &Scope::Root, &request).unwrap();
        let queries = wanted.queries(&state);
        assert!(queries.iter().any(|(id, query)| *id == from && query.sources[0].name == "db"));

        let report = |bytes: u64, measured_ms: i64, growth: i64, history: [i64; 4]| {
            let copy = wire::CopySize {
                source: "db".to_owned(),
                bytes: Some(bytes),
                measured_ms,
                growth_bytes: Some(growth),
                growth_seconds: 30,
                history: history.into(),
                ..Default::default()
            };
            wire::NodeVolumeSizes { copies: vec![copy], disks: Vec::new() }
        };
        // The new node began with an empty volume, and the old one has other data by now.
        let reports = Reports::from([
            (from, Ok(report(200, 60_000, 100, [100, 200, 300, 999]))),
            (to, Ok(report(400, 110_000, 396, [-1, -1, 4, 400]))),
        ]);
        let sizes = wanted.join(&state, &reports, Timestamp::from_millis(125_000));
        let [copy] = sizes.copies.as_slice() else { panic!("{sizes:?}") };
        assert_eq!(copy.history, [100, 200, 300, 400]);
        assert_eq!((copy.growth_bytes, copy.growth_seconds), (Some(300), 80));
    }
}
