//! Lets an agent resume with any manager from the assignments that it has. Pure.
//!
//! The agent's hello has a digest of each [`Section`]. The manager leaves the sections with the same
//! digest out of its snapshot, and the agent fills them in. Only content is compared, so neither
//! side needs a history, and revisions need not mean the same to both.

use crate::assignment::{Assignment, AssignmentKey, Assignments, EpochsRecord, TunnelRecord};
use crate::convert::ConvertError;
use crate::{NetworkId, NodeId, wire};
use aws_lc_rs::digest::{Context, SHA256};
use prost::Message;
use std::collections::BTreeMap;
use std::fmt;
use std::iter::Sum;

/// Number of groups of nodes. A node that has changed costs the records of its group.
pub const BUCKETS: usize = 16;

/// Returns the group of a node.
pub fn bucket(node: NodeId) -> usize {
    node.as_str().bytes().map(usize::from).sum::<usize>() % BUCKETS
}

/// Assignments that are kept or replaced together.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Section {
    /// The node's tasks.
    Tasks,
    /// A network with its endpoints and services.
    Network(NetworkId),
    /// Published ports.
    Ports,
    /// Services with HTTP routes.
    Routes,
    /// The bare addresses of all nodes.
    Addresses,
    /// The nodes of a [`bucket`].
    Peers(usize),
    /// The tunnels to them.
    Tunnels(usize),
}

impl Section {
    /// `None` for what is always sent: single records, and secrets, whose digest would let a weak
    /// password be guessed.
    pub fn of(key: AssignmentKey) -> Option<Section> {
        match key {
            AssignmentKey::Task(_) => Some(Section::Tasks),
            AssignmentKey::Network(id)
            | AssignmentKey::Endpoint(id, _)
            | AssignmentKey::Service(id, _) => Some(Section::Network(id)),
            AssignmentKey::Published(..) => Some(Section::Ports),
            AssignmentKey::HttpService(_) => Some(Section::Routes),
            AssignmentKey::NodeAddresses(_) => Some(Section::Addresses),
            AssignmentKey::Peer(node) => Some(Section::Peers(bucket(node))),
            AssignmentKey::Tunnel(node) => Some(Section::Tunnels(bucket(node))),
            AssignmentKey::SecretOrConfig(..)
            | AssignmentKey::Epochs
            | AssignmentKey::HttpRouter => None,
        }
    }
}

/// Its name in messages.
impl fmt::Display for Section {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Section::Tasks => f.write_str("tasks"),
            Section::Network(id) => write!(f, "network/{id}"),
            Section::Ports => f.write_str("ports"),
            Section::Routes => f.write_str("routes"),
            Section::Addresses => f.write_str("addresses"),
            Section::Peers(bucket) => write!(f, "peers/{bucket}"),
            Section::Tunnels(bucket) => write!(f, "tunnels/{bucket}"),
        }
    }
}

/// 128 bits of the SHA-256 of a record, or the sum of those of several. So a manager hashes a record
/// once, although each node has another selection. It detects differences; it authenticates nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Digest(u128);

impl Digest {
    /// Covers all of an assignment but the pre-shared keys of a tunnel.
    pub fn of(assignment: &Assignment) -> Digest {
        let record: wire::Assignment = if let Assignment::Tunnel(tunnel) = assignment {
            (&Assignment::Tunnel(TunnelRecord { keys: BTreeMap::new(), ..*tunnel })).into()
        } else {
            assignment.into()
        };
        let mut hash = Context::new(&SHA256);
        hash.update(&record.encode_to_vec());
        Digest::finish(hash)
    }

    /// Covers the keys that a snapshot has for a tunnel. A section's digest includes this for the
    /// tunnel with the lowest node ID only: the keys of all pairs are derived from the same secrets
    /// and replaced together, and a manager must not derive them all to compare them.
    pub fn of_keys(tunnel: &TunnelRecord, epochs: &EpochsRecord) -> Digest {
        let mut hash = Context::new(&SHA256);
        hash.update(b"weft resume keys");
        for (epoch, key) in tunnel.keys.iter().filter(|(epoch, _)| is_sent(epochs, **epoch)) {
            hash.update(&epoch.to_be_bytes());
            hash.update(key.expose());
        }
        Digest::finish(hash)
    }

    fn finish(hash: Context) -> Digest {
        let hash = hash.finish();
        Digest(hash.as_ref().first_chunk().map_or(0, |bytes| u128::from_be_bytes(*bytes)))
    }
}

impl Sum for Digest {
    fn sum<I: Iterator<Item = Digest>>(digests: I) -> Digest {
        Digest(digests.map(|digest| digest.0).fold(0, u128::wrapping_add))
    }
}

/// Returns true if a snapshot has the keys of this epoch.
fn is_sent(epochs: &EpochsRecord, epoch: u64) -> bool {
    epochs.needs(epoch) && !epochs.derived.contains_key(&epoch)
}

impl From<(Section, Digest)> for wire::SectionDigest {
    fn from((section, digest): (Section, Digest)) -> Self {
        wire::SectionDigest {
            section: section.to_string(),
            digest: digest.0.to_be_bytes().to_vec(),
        }
    }
}

/// The digests in an agent's hello.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Digests(BTreeMap<String, Digest>);

impl Digests {
    /// Returns the digest of a section, if the agent has any of it.
    pub fn get(&self, section: Section) -> Option<Digest> {
        self.0.get(&section.to_string()).copied()
    }
}

/// Skips malformed digests, whose sections are then sent.
impl From<wire::Resume> for Digests {
    fn from(resume: wire::Resume) -> Self {
        let read = |one: wire::SectionDigest| {
            Some((one.section, Digest(u128::from_be_bytes(one.digest.try_into().ok()?))))
        };
        Digests(resume.sections.into_iter().filter_map(read).collect())
    }
}

/// What an agent had when it sent its hello. Another session may have changed its state since.
#[derive(Debug, Default)]
pub struct Offer(BTreeMap<String, Vec<Assignment>>);

impl Offer {
    /// Returns the offer of these assignments, and its digests for the hello.
    pub fn new(
        assignments: impl IntoIterator<Item = Assignment>,
        epochs: &EpochsRecord,
    ) -> (Offer, wire::Resume) {
        let mut sections: BTreeMap<Section, Vec<Assignment>> = BTreeMap::new();
        for mut assignment in assignments {
            if let Assignment::Tunnel(tunnel) = &mut assignment {
                tunnel.keys.retain(|epoch, _| is_sent(epochs, *epoch));
            }
            if let Some(section) = Section::of(assignment.key()) {
                sections.entry(section).or_default().push(assignment);
            }
        }
        let (mut offer, mut resume) = (Offer::default(), wire::Resume::default());
        for (section, records) in sections {
            let mut digests: Vec<Digest> = records.iter().map(Digest::of).collect();
            if let Some(Assignment::Tunnel(first)) = records.iter().min_by_key(|one| one.key()) {
                digests.push(Digest::of_keys(first, epochs));
            }
            resume.sections.push((section, digests.into_iter().sum::<Digest>()).into());
            offer.0.insert(section.to_string(), records);
        }
        (offer, resume)
    }

    /// Reads an update, and fills in what the manager has left out: the kept sections of a snapshot,
    /// and the rest of records whose backends have changed. `known` looks such a record up as the
    /// session's last update left it. Only the first update can use the offer.
    pub fn complete(
        &mut self,
        mut update: wire::Assignments,
        known: impl Fn(AssignmentKey) -> Option<Assignment>,
    ) -> Result<Assignments, ConvertError> {
        let mut offered = std::mem::take(&mut self.0);
        let kept = std::mem::take(&mut update.kept_sections);
        let backends = std::mem::take(&mut update.backends);
        let mut update = Assignments::try_from(update)?;
        for section in kept {
            let unknown =
                || ConvertError::at("kept_sections", "has a section that was not offered");
            update.upserts.extend(offered.remove(&section).ok_or_else(unknown)?);
        }
        if backends.is_empty() {
            return Ok(update);
        }
        let mut records: BTreeMap<_, _> =
            update.upserts.drain(..).map(|one| (one.key(), one)).collect();
        for changes in backends {
            let key = changes.record_key()?;
            let record = records.remove(&key).or_else(|| known(key));
            let record = record.ok_or_else(|| ConvertError::at("backends.key", "is unknown"))?;
            records.insert(key, changes.apply(record)?);
        }
        update.upserts.extend(records.into_values());
        Ok(update)
    }
}
