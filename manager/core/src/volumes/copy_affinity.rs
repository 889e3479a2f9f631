//! Decides which nodes a task may run on, given the copies of one of its volumes or bind mounts.

use crate::store::State;
use crate::volumes::copies::{Copies, Copy, SUPERSEDED};
use crate::volumes::lost_copies::spares;
use std::collections::BTreeSet;
use weft_proto::NodeId;
use weft_proto::object::{Content, DataEpoch, LostCopy, Node, NodeState, Replica, Task};

/// How a task comes by a source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// A volume in its spec.
    Volume,
    /// A `VOLUME` of its image.
    ImageVolume,
    /// A writable bind mount.
    Bind,
}

/// What one source says about the node of a task.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Affinity {
    /// The nodes that have its data; `None`: it has none yet.
    pub(super) required: Option<BTreeSet<NodeId>>,
    /// Nodes to try first.
    pub(super) preferred: BTreeSet<NodeId>,
    /// Nodes to try last.
    pub(super) avoided: BTreeSet<NodeId>,
    /// Nodes where it would start on outdated data, or in place of lost data.
    pub(super) excluded: BTreeSet<NodeId>,
}

/// Why a user has to choose a copy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Undecided {
    /// The copy on the node with this host name has lost its data.
    Lost(String, Content),
    /// Several copies could be the right one.
    Several,
    /// The current copy was on a node that was removed, and an older one is left.
    OnlyOutdated,
    /// The current copy was lost with its node.
    Removed(LostCopy),
    /// No node has the volume, but there is a spare copy or a backup of it.
    OnlySpare,
}

/// A task and the copies of one of its sources.
#[derive(Clone, Copy, Debug)]
pub(super) struct Question<'a> {
    pub(super) state: &'a State,
    pub(super) task: &'a Task,
    pub(super) kind: Kind,
    pub(super) copies: &'a Copies<'a>,
    /// The replica that it runs; `None` for a job, whose tasks have no successors.
    pub(super) replica: Option<&'a Replica>,
    /// Number of its service's replicas that mount this source.
    pub(super) replicas: usize,
    /// Disregards what running tasks may still write to an empty copy. A replacement can be
    /// prepared on that basis, but not started.
    pub(super) tentative: bool,
}

impl<'a> Question<'a> {
    pub(super) fn affinity(&self) -> Result<Affinity, Undecided> {
        let is_own =
            |lost: &&LostCopy| self.replica.is_some_and(|it| lost.replicas.contains_key(it));
        let missed = self.copies.lost.iter().find(is_own);
        // A bind mount may have the same files on other nodes.
        if let Some(lost) = missed.filter(|_| self.kind != Kind::Bind) {
            return Err(Undecided::Removed(lost.clone()));
        }
        let own = self.own_copy()?;
        let affinity = self.by_copies(own)?;
        // A choice ends the wait of its replicas, and any that is for none in particular.
        let is_open = missed.is_some() || self.copies.lost.iter().any(|it| it.replicas.is_empty());
        let holds = |own: &Copy<'_>| own.is_chosen() && !self.has_lost_successor(own);
        if affinity.required.is_some() || !is_open && own.is_some_and(holds) {
            return Ok(affinity);
        }
        // It would start on nothing. That is right for a new replica beside others that have their own.
        let is_siblings =
            |lost: &LostCopy| lost.replicas.keys().any(|other| self.is_sibling(other));
        let shared =
            self.copies.lost.iter().find(|lost| self.kind != Kind::Bind && !is_siblings(lost));
        match missed.or(shared) {
            Some(lost) => Err(Undecided::Removed(lost.clone())),
            None if self.has_only_spares() => Err(Undecided::OnlySpare),
            None => Ok(affinity),
        }
    }

    /// Checks for data that has left no other trace than a spare copy or a backup, as when it has moved
    /// to a manager after the state was saved from which the cluster was restored.
    fn has_only_spares(&self) -> bool {
        let (state, name) = (self.state, self.copies.source.as_str());
        let is_blank =
            |copy: &Copy<'_>| copy.content == Content::Absent && !copy.in_use && !copy.is_chosen();
        let has_backup = || {
            let since = state.volume_named(name).map(|volume| volume.meta.created_at);
            let mut own =
                state.backup_repositories().filter(|it| it.volume.as_deref() == Some(name));
            self.copies.all.iter().any(|copy| !copy.slots.is_empty())
                && own.any(|it| it.backups.last().map(|backup| backup.at) > since)
        };
        self.kind != Kind::Bind
            && self.copies.all.iter().all(is_blank)
            && (spares(state, name).next().is_some() || has_backup())
    }

    fn by_copies(&self, own: Option<&'a Copy<'a>>) -> Result<Affinity, Undecided> {
        match own {
            Some(own) if own.content.is_lost() => {
                Err(Undecided::Lost(own.hostname().to_owned(), own.content))
            }
            Some(own) if self.has_rival(own) => Err(Undecided::Several),
            Some(own) if own.has_data() || self.may_be_written(own) => Ok(self.with_data(own)),
            Some(own)
                if own.is_chosen()
                    && let Some(next) = self.successor(own) =>
            {
                self.by_copies(Some(next))
            }
            // The user chose to start without data, so no other copy is wanted.
            Some(own) if own.is_chosen() => Ok(Affinity {
                preferred: [own.node.id].into(),
                excluded: self.nodes(Copy::had_data),
                ..Affinity::default()
            }),
            Some(_) | None => self.without_own_data(),
        }
    }

    /// Finds the copy that another service has begun after an empty one was chosen.
    fn successor(&self, chosen: &Copy<'_>) -> Option<&'a Copy<'a>> {
        let follows = |copy: &&Copy<'_>| {
            let is_later = |(other, epoch): (&Replica, &DataEpoch)| match chosen.replicas.get(other)
            {
                _ if other.service == self.task.service_name => false,
                Some(at) => epoch > at,
                None => {
                    chosen.replicas.values().all(|at| epoch > at)
                        && !self.is_outdated(copy)
                        && !self.is_siblings(copy)
                }
            };
            (copy.had_data() || self.may_be_written(copy))
                && self.allows(copy.node)
                && copy.replicas.iter().any(is_later)
        };
        self.copies.all.iter().find(follows)
    }

    /// Checks whether such a copy was begun, and then lost with its node.
    fn has_lost_successor(&self, chosen: &Copy<'_>) -> bool {
        self.copies.lost.iter().flat_map(|lost| &lost.replicas).any(|(other, epoch)| {
            other.service != self.task.service_name
                && chosen.replicas.contains_key(other)
                && chosen.replicas.values().all(|at| epoch > at)
        })
    }

    /// Returns the copy that the replica used last.
    fn own_copy(&self) -> Result<Option<&'a Copy<'a>>, Undecided> {
        let ranked = || self.copies.all.iter().filter_map(|copy| Some((self.rank(copy)?, copy)));
        let top = ranked().map(|(rank, _)| rank).max();
        let newest: Vec<&Copy> =
            ranked().filter(|(rank, _)| Some(*rank) == top).map(|(_, copy)| copy).collect();
        if newest.len() < 2 {
            return Ok(newest.first().copied());
        }
        // Release 0.2.0 has no epochs, and a node may fail before it reports one.
        let last = self.last_node();
        let own = newest.into_iter().find(|copy| Some(copy.node.id) == last);
        own.map(Some).ok_or(Undecided::Several)
    }

    /// Checks whether the service may have gone on to another copy under another name, since it last
    /// had this one. Epochs cannot tell, because each name has its own.
    fn has_rival(&self, own: &Copy<'_>) -> bool {
        // Without a choice, only a task with a bind mount gets to another copy.
        let has_left =
            |other: &Replica| self.kind == Kind::Bind || self.copies.is_outdated_for(own, other);
        let is_rival = |copy: &Copy<'_>| {
            let supersedes = |other: &Replica| {
                other.slot == self.task.slot
                    && other.service != self.task.service_name
                    && !self.copies.is_outdated_for(copy, other)
                    && (copy.choice > own.choice || copy.choice == own.choice && has_left(other))
            };
            copy.node.id != own.node.id
                && copy.slots.is_empty()
                && self.allows(copy.node)
                && copy.replicas.keys().any(supersedes)
        };
        self.copies.all.iter().any(is_rival) && self.last_node().is_none()
    }

    /// Returns the node of the slot's previous task.
    fn last_node(&self) -> Option<NodeId> {
        self.state
            .tasks_of_service(self.task.service)
            .filter(|other| other.slot == self.task.slot && other.id != self.task.id)
            .filter(|other| other.node.is_some())
            .max_by_key(|other| other.meta.created_at)?
            .node
    }

    /// Returns the replica's epoch on a copy; `None` if the copy is not one of its own.
    fn rank(&self, copy: &Copy<'_>) -> Option<DataEpoch> {
        let counts = copy.had_data() || self.may_be_written(copy);
        match copy.replicas.get(self.replica?) {
            Some(&SUPERSEDED) => None,
            Some(epoch) => (counts || copy.is_chosen() || !copy.in_use).then_some(*epoch),
            None => {
                // A reader follows the replicas that write.
                let placed = copy.slots.contains(&(self.task.service, self.task.slot))
                    && !self.copies.is_outdated(copy);
                (counts && (placed || self.kind == Kind::ImageVolume)).then(DataEpoch::default)
            }
        }
    }

    /// Checks whether an empty copy has to be treated as if it had data. Stateless services often
    /// have bind mounts, deployed files and images with a `VOLUME`, so those do not wait for a node
    /// that is down.
    fn may_be_written(&self, copy: &Copy<'_>) -> bool {
        let up = copy.node.status.state != NodeState::Down;
        let waits =
            || self.kind == Kind::Volume && !self.task.spec.deploys_files_to(self.copies.source);
        copy.in_use && if up { !self.tentative } else { waits() }
    }

    fn with_data(&self, own: &Copy<'_>) -> Affinity {
        let mut required = BTreeSet::from([own.node.id]);
        // People keep the same files on several nodes, unless one of them chose this copy.
        if self.kind == Kind::Bind && own.has_data() && !own.is_chosen() {
            required.extend(self.nodes(|copy| copy.has_data() && !self.is_outdated(copy)));
        }
        Affinity {
            required: Some(required),
            preferred: [own.node.id].into(),
            ..Affinity::default()
        }
    }

    /// Decides for a replica that has written nothing yet. It loses nothing by starting empty, but
    /// data that was made for it, or that a removed service left, is what the user expects it to
    /// find.
    fn without_own_data(&self) -> Result<Affinity, Undecided> {
        let within_reach = |copy: &&Copy<'_>| self.allows(copy.node) && !self.is_siblings(copy);
        let current =
            || self.copies.all.iter().filter(within_reach).filter(|copy| !self.is_outdated(copy));
        let has_data = |copy: &&Copy<'_>| {
            copy.has_data() || self.kind == Kind::Volume && self.may_be_written(copy)
        };
        let ids = |copy: &Copy<'_>| copy.node.id;
        let usable: BTreeSet<NodeId> = current().filter(has_data).map(ids).collect();
        let shared: BTreeSet<NodeId> =
            current().filter(has_data).filter(|copy| !copy.slots.is_empty()).map(ids).collect();
        // Other copies may be older than a lost one. A bind mount counts only if a replica wrote it.
        let was_used = |copy: &&Copy<'_>| self.kind != Kind::Bind || !copy.replicas.is_empty();
        let lost = || current().filter(|copy| copy.content.is_lost());
        let missed = lost().find(was_used).or_else(|| lost().find(|_| usable.is_empty()));
        let required = if !shared.is_empty() {
            Some(shared)
        } else if let Some(lost) = missed {
            return Err(Undecided::Lost(lost.hostname().to_owned(), lost.content));
        } else if self.copies.all.iter().any(|copy| copy.has_data() && self.was_superseded(copy)) {
            return Err(Undecided::OnlyOutdated);
        } else if usable.is_empty() {
            // Data that was restored for it is not left behind because its constraints exclude that node.
            let restored = self.nodes(|copy| {
                copy.has_data()
                    && copy.is_chosen()
                    && copy.replicas.is_empty()
                    && copy.slots.is_empty()
            });
            Some(restored).filter(|nodes| !nodes.is_empty())
        } else {
            let served = self.copies.all.iter().filter(|copy| self.is_siblings(copy)).count();
            if self.kind != Kind::Bind && usable.len() > self.replicas.saturating_sub(served).max(1)
            {
                return Err(Undecided::Several);
            }
            Some(usable)
        };
        // Services that mount one source are meant to share it, even before it has data.
        let of_others = |copy: &Copy<'_>| copy.slots.iter().any(|(id, _)| *id != self.task.service);
        let mut preferred = self.nodes(|copy| of_others(copy) && !self.is_siblings(copy));
        if self.kind == Kind::Bind {
            // Tasks of release 0.2.0 leave no record of what they wrote.
            let last =
                required.as_ref().and_then(|nodes| self.last_node().filter(|n| nodes.contains(n)));
            // Under another name, the service may have written to one of the copies.
            let written = current().filter(|copy| !copy.replicas.is_empty()).map(ids);
            preferred = last.map_or_else(|| written.collect(), |last| [last].into());
        } else if preferred.is_empty() {
            // Replicas that have shared a copy go on sharing it when further nodes join.
            let slot = (self.task.service, self.task.slot);
            preferred = self.nodes(|copy| !self.is_siblings(copy) || copy.slots.contains(&slot));
        }
        Ok(Affinity {
            required,
            preferred,
            avoided: self.nodes(|copy| self.kind == Kind::Bind && copy.content == Content::Absent),
            excluded: self
                .nodes(|copy| copy.content.is_lost() || copy.has_data() && self.is_outdated(copy)),
        })
    }

    fn allows(&self, node: &Node) -> bool {
        self.task.spec.constraints.iter().all(|constraint| node.meets(constraint))
    }

    fn is_outdated(&self, copy: &Copy<'_>) -> bool {
        self.copies.is_outdated(copy)
            || self.replica.is_some_and(|replica| self.copies.is_outdated_for(copy, replica))
    }

    fn was_superseded(&self, copy: &Copy<'_>) -> bool {
        self.replica.is_some_and(|replica| copy.replicas.get(replica) == Some(&SUPERSEDED))
    }

    /// Checks whether another replica of the same service keeps its data in a copy.
    fn is_siblings(&self, copy: &Copy<'_>) -> bool {
        let task = self.task;
        let placed = |(service, slot): &(_, u32)| *service == task.service && *slot != task.slot;
        let claimed =
            |other: &Replica| self.is_sibling(other) && !self.copies.is_outdated_for(copy, other);
        self.replica.is_some()
            && (copy.slots.iter().any(placed) || copy.replicas.keys().any(claimed))
    }

    fn is_sibling(&self, other: &Replica) -> bool {
        other.service == self.task.service_name && other.slot != self.task.slot
    }

    fn nodes(&self, keep: impl Fn(&Copy<'a>) -> bool) -> BTreeSet<NodeId> {
        self.copies.all.iter().filter(|copy| keep(copy)).map(|copy| copy.node.id).collect()
    }
}
