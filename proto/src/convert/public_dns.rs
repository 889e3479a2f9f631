//! Converts the public DNS names.

use crate::convert::{ConvertError, field, try_from_wire};
use crate::id::NodeId;
use crate::object::{DnsFailure, ManagedName, NodeAbsence, PublicDns};
use crate::time::Timestamp;
use crate::wire;
use std::collections::BTreeSet;

impl From<&PublicDns> for wire::PublicDns {
    fn from(dns: &PublicDns) -> Self {
        let absences = dns.absences.iter().map(|(node, absence)| wire::NodeAbsence {
            node_id: node.to_string(),
            failures: absence.failures,
            port_closed: absence.port_closed,
            healthy_since_ms: absence.healthy_since.map(Timestamp::as_millis),
        });
        wire::PublicDns {
            names: dns.names.iter().map(|(name, it)| wire_name(name.as_str(), it)).collect(),
            absences: absences.collect(),
            recovery_id: field::shown_or_empty(dns.recovery),
        }
    }
}

fn wire_name(name: &str, managed: &ManagedName) -> wire::ManagedName {
    let leaving = managed.leaving.iter().map(|(address, until)| wire::LeavingAddress {
        address: address.to_string(),
        cached_until_ms: until.map(Timestamp::as_millis),
    });
    wire::ManagedName {
        name: name.to_owned(),
        ttl_seconds: managed.ttl,
        claimed_at_ms: managed.claimed_at.as_millis(),
        pause: field::shown_or_empty(managed.pause),
        wanted: managed.wanted.iter().map(ToString::to_string).collect(),
        served: managed.served.iter().map(ToString::to_string).collect(),
        leaving: leaving.collect(),
        former_ttl_ends_ms: managed.former_ttl_ends.as_millis(),
        differs_since_ms: managed.differs_since.map(Timestamp::as_millis),
        failure: managed
            .failure
            .clone()
            .map(|DnsFailure { error, refused }| wire::DnsFailure { error, refused }),
    }
}

pub(super) fn read(wire: wire::PublicDns) -> Result<PublicDns, ConvertError> {
    let named = |it: wire::ManagedName| Ok((field::parse("name", &it.name)?, read_name(it)?));
    Ok(PublicDns {
        names: field::list("names", wire.names, named)?.into_iter().collect(),
        absences: field::list("absences", &wire.absences, read_absence)?.into_iter().collect(),
        recovery: field::optional("recovery_id", &wire.recovery_id, field::parse)?,
    })
}

fn read_name(wire: wire::ManagedName) -> Result<ManagedName, ConvertError> {
    let addresses = |name, texts: &[String]| {
        field::list(name, texts, |text| field::ip("", text)).map(BTreeSet::from_iter)
    };
    let leaving = field::list("leaving", wire.leaving, |it| {
        Ok((field::ip("address", &it.address)?, it.cached_until_ms.map(Timestamp::from_millis)))
    });
    Ok(ManagedName {
        ttl: wire.ttl_seconds,
        claimed_at: Timestamp::from_millis(wire.claimed_at_ms),
        pause: field::optional("pause", &wire.pause, field::parse)?,
        wanted: addresses("wanted", &wire.wanted)?,
        served: addresses("served", &wire.served)?,
        leaving: leaving?.into_iter().collect(),
        former_ttl_ends: Timestamp::from_millis(wire.former_ttl_ends_ms),
        differs_since: wire.differs_since_ms.map(Timestamp::from_millis),
        failure: wire.failure.map(|it| DnsFailure { error: it.error, refused: it.refused }),
    })
}

fn read_absence(wire: &wire::NodeAbsence) -> Result<(NodeId, NodeAbsence), ConvertError> {
    let absence = NodeAbsence {
        failures: wire.failures,
        port_closed: wire.port_closed,
        healthy_since: wire.healthy_since_ms.map(Timestamp::from_millis),
    };
    Ok((field::parse("node_id", &wire.node_id)?, absence))
}

try_from_wire!(ManagedName => ManagedName, read_name, "name");
