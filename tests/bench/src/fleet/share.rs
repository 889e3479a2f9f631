//! Remembers what a simulated agent has received, so that it resumes with true digests. Thousands of
//! agents get the same records, so each is read and hashed once, and an agent keeps only its number.

use crate::fleet::stream::{BackendChanges, Tunnel};
use anyhow::Context;
use bytes::Bytes;
use parking_lot::Mutex;
use prost::Message;
use std::collections::{BTreeMap, HashMap};
use std::hash::{BuildHasher, Hash};
use std::sync::{Arc, LazyLock};
use weft_proto::assignment::{Assignment, AssignmentKey, EpochsRecord};
use weft_proto::resume::{Digest, Section};
use weft_proto::wire;

static POOL: LazyLock<Mutex<Pool>> = LazyLock::new(Mutex::default);

/// Every version of a record that any agent has received.
#[derive(Default)]
struct Pool {
    /// By a hash of what they were made from.
    numbers: HashMap<u64, u32>,
    records: Vec<(AssignmentKey, Digest)>,
    /// Those whose backends can change.
    whole: HashMap<u32, Assignment>,
}

impl Pool {
    fn number(
        &mut self,
        source: impl Hash,
        make: impl FnOnce(&Pool) -> anyhow::Result<Assignment>,
    ) -> anyhow::Result<u32> {
        let hash = self.numbers.hasher().hash_one(source);
        if let Some(number) = self.numbers.get(&hash) {
            return Ok(*number);
        }
        let (record, number) = (make(self)?, u32::try_from(self.records.len())?);
        self.numbers.insert(hash, number);
        self.records.push((record.key(), Digest::of(&record)));
        if matches!(record, Assignment::Published(_) | Assignment::HttpService(_)) {
            self.whole.insert(number, record);
        }
        Ok(number)
    }

    fn find(&self, numbers: &[u32], key: AssignmentKey) -> Result<usize, usize> {
        numbers.binary_search_by(|number| self.records[*number as usize].0.cmp(&key))
    }
}

/// The assignments of one agent. Clones share what they have in common.
#[derive(Clone, Default)]
pub(super) struct Share {
    sections: BTreeMap<Section, Arc<Records>>,
    epochs: EpochsRecord,
}

#[derive(Clone, Default)]
struct Records {
    /// By key.
    numbers: Vec<u32>,
    /// The first tunnel with its keys, encoded. If it is removed, the digest no longer matches, and
    /// the next session costs this section, which a real agent would keep.
    first_tunnel: Vec<u8>,
}

impl Share {
    /// Returns the digests for a hello.
    pub(super) fn resume(&self) -> wire::Resume {
        let mut resume = wire::Resume::default();
        for (section, records) in &self.sections {
            let mut keys = None;
            if !records.first_tunnel.is_empty()
                && let Ok(Assignment::Tunnel(first)) = read(&records.first_tunnel)
            {
                keys = Some(Digest::of_keys(&first, &self.epochs));
            }
            let pool = POOL.lock();
            let digests = records.numbers.iter().map(|number| pool.records[*number as usize].1);
            resume.sections.push((*section, digests.chain(keys).sum::<Digest>()).into());
        }
        resume
    }

    /// Drops the sections that a snapshot replaces.
    pub(super) fn keep(&mut self, kept: &[String]) {
        self.sections.retain(|section, _| kept.contains(&section.to_string()));
    }

    /// `tunnel` is the part of the record that all nodes get alike, if it is a tunnel.
    pub(super) fn upsert(&mut self, encoded: &[u8], tunnel: Option<&Tunnel>) -> anyhow::Result<()> {
        let mut pool = POOL.lock();
        let number = match tunnel {
            Some(tunnel) => pool.number(tunnel, |_| read(encoded))?,
            None => pool.number(encoded, |_| read(encoded))?,
        };
        let key = pool.records[number as usize].0;
        if key == AssignmentKey::Epochs
            && let Assignment::Epochs(epochs) = read(encoded)?
        {
            self.epochs = epochs;
        }
        let Some(records) = self.section(key) else { return Ok(()) };
        match pool.find(&records.numbers, key) {
            Ok(at) => records.numbers[at] = number,
            Err(at) => records.numbers.insert(at, number),
        }
        if tunnel.is_some() && records.numbers.first() == Some(&number) {
            records.first_tunnel = encoded.to_vec();
        }
        Ok(())
    }

    pub(super) fn remove(&mut self, key: AssignmentKey) {
        let Some(records) = self.section(key) else { return };
        let found = POOL.lock().find(&records.numbers, key);
        if let Ok(at) = found {
            records.numbers.remove(at);
        }
        if records.numbers.is_empty() {
            self.sections.retain(|_, records| !records.numbers.is_empty());
        }
    }

    /// Applies an encoded [`wire::BackendChanges`].
    pub(super) fn change_backends(&mut self, encoded: &Bytes) -> anyhow::Result<()> {
        const UNKNOWN: &str = "the manager changed the backends of an unknown record";
        let key = BackendChanges::decode(&encoded[..])?.key;
        let key = AssignmentKey::try_from(key.context(UNKNOWN)?)?;
        let (records, mut pool) = (self.section(key).context(UNKNOWN)?, POOL.lock());
        let at = pool.find(&records.numbers, key).ok().context(UNKNOWN)?;
        let was = records.numbers[at];
        records.numbers[at] = pool.number((was, encoded), |pool| {
            let record = pool.whole.get(&was).context(UNKNOWN)?.clone();
            Ok(wire::BackendChanges::decode(&encoded[..])?.apply(record)?)
        })?;
        Ok(())
    }

    fn section(&mut self, key: AssignmentKey) -> Option<&mut Records> {
        Some(Arc::make_mut(self.sections.entry(Section::of(key)?).or_default()))
    }
}

fn read(encoded: &[u8]) -> anyhow::Result<Assignment> {
    Ok(Assignment::try_from(wire::Assignment::decode(encoded)?)?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fleet::stream;
    use weft_proto::NodeId;
    use weft_proto::assignment::TunnelRecord;
    use weft_proto::key::{SecretKey, TunnelKey};
    use weft_proto::resume::Offer;

    #[test]
    fn simulated_agents_have_the_digests_of_real_ones() {
        for agent in [1, 2] {
            let tunnel = |n: u8| {
                Assignment::Tunnel(TunnelRecord {
                    node: NodeId::from_entropy(n.into()),
                    public_key: TunnelKey::try_from(&[n; 32][..]).unwrap(),
                    data_addr: [192, 0, 2, n].into(),
                    keys: [(1, SecretKey::new([n + agent; 32]))].into(),
                })
            };
            let mut share = Share::default();
            for n in (1..=40).rev() {
                let encoded = wire::Assignment::from(&tunnel(n)).encode_to_vec();
                let part = stream::Assignment::decode(&encoded[..]).unwrap();
                share.upsert(&encoded, part.tunnel.as_ref()).unwrap();
            }
            share.remove(tunnel(40).key());
            assert_eq!(share.resume(), Offer::new((1..40).map(tunnel), &EpochsRecord::default()).1);
        }
    }
}
