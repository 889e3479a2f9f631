//! Decides which nodes to ask for the sizes of volumes, and joins their reports. Pure.

use crate::error::ApiError;
use crate::volume::data_copies::is_down;
use crate::volume::list_all;
use std::collections::BTreeMap;
use weft_core::caller::Scope;
use weft_core::store::State;
use weft_proto::object::Content;
use weft_proto::wire::volume_size_query::Source;
use weft_proto::{NodeId, wire};

/// The report of each node that was asked, or why there is none.
pub type Reports = BTreeMap<NodeId, Result<wire::NodeVolumeSizes, &'static str>>;

/// The copies whose sizes a caller has asked for, and may see.
#[derive(Debug)]
pub struct Wanted {
    by_node: BTreeMap<NodeId, Vec<Source>>,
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
        Ok(Wanted { by_node, range_seconds: request.range_seconds, sees_machines, with_disks })
    }

    /// Returns the question for each node, except those that are known not to answer.
    pub fn queries(&self, state: &State) -> Vec<(NodeId, wire::VolumeSizeQuery)> {
        let mut queries = Vec::new();
        for (id, sources) in &self.by_node {
            if state.node(*id).is_some_and(|node| !is_down(node)) {
                let (sources, range_seconds) = (sources.clone(), self.range_seconds);
                queries.push((*id, wire::VolumeSizeQuery { sources, range_seconds }));
            }
        }
        queries
    }

    /// Lists every copy, with its size or the reason why it has none.
    pub fn join(self, state: &State, mut reports: Reports) -> wire::GetVolumeSizesResponse {
        let mut response = wire::GetVolumeSizesResponse::default();
        for (id, sources) in self.by_node {
            let Some(node) = state.node(id) else { continue };
            let (node_id, hostname) = (id.to_string(), node.description.hostname.clone());
            let report = reports.remove(&id).unwrap_or(Err("the node is down"));
            let silence = report.as_ref().err().copied();
            let wire::NodeVolumeSizes { copies, disks } = report.unwrap_or_default();
            let mut reported: BTreeMap<String, wire::CopySize> =
                copies.into_iter().map(|copy| (copy.source.clone(), copy)).collect();
            for Source { name, .. } in sources {
                let mut copy = reported.remove(&name).unwrap_or_default();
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
    use weft_proto::VolumeId;
    use weft_proto::object::{Meta, NodeState, Object, Volume, VolumeCopy};
    use weft_proto::spec::{STACK_LABEL, VolumeSpec};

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
        wanted.join(&state, Reports::from([(node(1).id, Ok(report))]))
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
}
