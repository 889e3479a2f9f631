//! Converts the key ring and the tunnel keys of the data plane.

use crate::assignment::{DerivedEpoch, EpochsRecord, TunnelRecord};
use crate::convert::{ConvertError, field, try_from_wire};
use crate::key::{KEY_LEN, SecretKey, TunnelKey};
use crate::object::{Fingerprint, KeyBase, KeyEpoch, KeyPhase, KeyRing};
use crate::time::Timestamp;
use crate::wire;
use std::collections::BTreeMap;
use zeroize::Zeroizing;

impl From<&KeyRing> for wire::KeyRing {
    fn from(ring: &KeyRing) -> Self {
        wire::KeyRing {
            meta: Some(ring.meta.into()),
            epochs: ring.epochs.iter().map(Into::into).collect(),
        }
    }
}

pub(super) fn read(wire: wire::KeyRing) -> Result<KeyRing, ConvertError> {
    let ring = KeyRing {
        meta: wire.meta.unwrap_or_default().into(),
        epochs: field::list("epochs", wire.epochs, read_epoch)?,
    };
    let phases = ring.epochs.iter().map(|epoch| epoch.phase);
    // Expected order: retired epochs, the active one, the one being distributed.
    let in_order = phases.is_sorted_by(|a, b| a > b || (a == b && *a == KeyPhase::Retired));
    let numbered = ring.epochs.is_sorted_by(|a, b| a.number < b.number);
    if !numbered || !in_order || ring.active().is_none() {
        return Err(ConvertError::at(
            "epochs",
            "invalid key ring: expected retired epochs, one active epoch and at most one \
             distributing epoch, in ascending order",
        ));
    }
    Ok(ring)
}

try_from_wire!(KeyRing => KeyRing, read, "key_ring");

impl From<&KeyEpoch> for wire::KeyEpoch {
    fn from(epoch: &KeyEpoch) -> Self {
        wire::KeyEpoch {
            number: epoch.number,
            key: epoch.key.expose().to_vec(),
            born_at_ms: epoch.born.as_millis(),
            phase: wire::key_epoch::Phase::from(epoch.phase).into(),
            since_ms: epoch.since.as_millis(),
            base: epoch.base.as_ref().map(|base| wire::KeyBase {
                epoch: base.epoch,
                key: base.key.expose().to_vec(),
                root: base.root.as_bytes().to_vec(),
            }),
        }
    }
}

fn read_epoch(wire: wire::KeyEpoch) -> Result<KeyEpoch, ConvertError> {
    Ok(KeyEpoch {
        number: wire.number,
        key: secret("key", wire.key)?,
        born: Timestamp::from_millis(wire.born_at_ms),
        phase: field::enumeration::<wire::key_epoch::Phase, KeyPhase>("phase", wire.phase)?,
        since: Timestamp::from_millis(wire.since_ms),
        base: wire.base.map(read_base).transpose().map_err(|error| error.within("base"))?,
    })
}

fn read_base(wire: wire::KeyBase) -> Result<KeyBase, ConvertError> {
    let root =
        wire.root.try_into().map_err(|_| ConvertError::at("root", "is not 32 bytes long"))?;
    Ok(KeyBase {
        epoch: wire.epoch,
        key: secret("key", wire.key)?,
        root: Fingerprint::from_bytes(root),
    })
}

/// Reads a secret key, and zeroizes the source.
fn secret(field: &str, bytes: Vec<u8>) -> Result<SecretKey, ConvertError> {
    let bytes = Zeroizing::new(bytes);
    SecretKey::from_slice(&bytes)
        .ok_or_else(|| ConvertError::at(field, format!("has {} bytes, not {KEY_LEN}", bytes.len())))
}

/// Reads a required WireGuard public key.
pub(super) fn tunnel_key(field: &str, bytes: &[u8]) -> Result<TunnelKey, ConvertError> {
    TunnelKey::try_from(bytes).map_err(|error| ConvertError::at(field, error.to_string()))
}

impl From<&TunnelRecord> for wire::TunnelRecord {
    fn from(record: &TunnelRecord) -> Self {
        let key = |(epoch, key): (&u64, &SecretKey)| wire::PairKey {
            epoch: *epoch,
            key: key.expose().to_vec(),
        };
        wire::TunnelRecord {
            node_id: record.node.to_string(),
            public_key: record.public_key.as_bytes().to_vec(),
            data_addr: record.data_addr.to_string(),
            keys: record.keys.iter().map(key).collect(),
        }
    }
}

pub(super) fn read_tunnel(wire: wire::TunnelRecord) -> Result<TunnelRecord, ConvertError> {
    let keys = field::list("keys", wire.keys, |pair| Ok((pair.epoch, secret("key", pair.key)?)))?;
    Ok(TunnelRecord {
        node: field::parse("node_id", &wire.node_id)?,
        public_key: tunnel_key("public_key", &wire.public_key)?,
        data_addr: field::ip("data_addr", &wire.data_addr)?,
        keys: BTreeMap::from_iter(keys),
    })
}

try_from_wire!(TunnelRecord => TunnelRecord, read_tunnel, "tunnel");

impl From<&EpochsRecord> for wire::EpochsRecord {
    fn from(record: &EpochsRecord) -> Self {
        let derived = |(epoch, derived): (&u64, &DerivedEpoch)| wire::DerivedEpoch {
            epoch: *epoch,
            base: derived.base,
            secret: derived.secret.expose().to_vec(),
        };
        wire::EpochsRecord {
            active: record.active,
            newest: record.newest,
            oldest: record.oldest,
            derived: record.derived.iter().map(derived).collect(),
        }
    }
}

pub(super) fn read_epochs(wire: wire::EpochsRecord) -> Result<EpochsRecord, ConvertError> {
    let derived = field::list("derived", wire.derived, |one| {
        Ok((one.epoch, DerivedEpoch { base: one.base, secret: secret("secret", one.secret)? }))
    })?;
    Ok(EpochsRecord {
        active: wire.active,
        newest: wire.newest,
        oldest: wire.oldest,
        derived: BTreeMap::from_iter(derived),
    })
}
