//! Converts findings and traces of connections.

use crate::convert::{ConvertError, field, try_from_wire};
use crate::finding::{Finding, Grade};
use crate::object::VipBackend;
use crate::trace::{
    ConnectionQuery, LoadBalancer, NameAnswer, NetworkPath, PathElement, ProbeResult, Trace, Tunnel,
};
use crate::wire;
use crate::wire::trace::answer::Kind;
use std::net::IpAddr;

/// Maximum length of a DNS name in bytes (RFC 1035 s. 2.3.4), plus a trailing dot.
const LONGEST_NAME: usize = 254;

impl From<&Finding> for wire::Finding {
    fn from(found: &Finding) -> Self {
        wire::Finding {
            about: found.about.clone(),
            grade: wire::finding::Grade::from(found.grade).into(),
            says: found.says.clone(),
            remedy: found.remedy.clone(),
        }
    }
}

fn finding(wire: wire::Finding) -> Result<Finding, ConvertError> {
    Ok(Finding {
        grade: field::enumeration::<wire::finding::Grade, Grade>("grade", wire.grade)?,
        about: wire.about,
        says: wire.says,
        remedy: wire.remedy,
    })
}

try_from_wire!(Finding => Finding, finding, "finding");

impl ConnectionQuery {
    /// The request for an agent; `id` matches the response to it.
    pub fn with_id(&self, id: u64) -> wire::TraceRequest {
        wire::TraceRequest {
            id,
            task_id: self.task.to_string(),
            name: self.name.clone(),
            port: self.port.map(u32::from).unwrap_or_default(),
            published: None,
            stats: None,
        }
    }
}

fn order(wire: wire::TraceRequest) -> Result<ConnectionQuery, ConvertError> {
    if wire.name.is_empty() || wire.name.len() > LONGEST_NAME {
        return Err(ConvertError::at("name", "invalid name or address"));
    }
    Ok(ConnectionQuery {
        task: field::parse("task_id", &wire.task_id)?,
        port: match wire.port {
            0 => None,
            port => Some(field::port("port", port)?),
        },
        name: wire.name,
    })
}

try_from_wire!(TraceRequest => ConnectionQuery, order, "trace request");

impl From<&Trace> for wire::Trace {
    fn from(trace: &Trace) -> Self {
        wire::Trace {
            applied_revision: trace.applied,
            namespace: trace.namespace,
            answer: Some((&trace.answer).into()),
            balancers: trace.balancers.iter().map(Into::into).collect(),
            ways: trace.ways.iter().map(Into::into).collect(),
            published: None,
            stats: None,
        }
    }
}

fn trace(wire: wire::Trace) -> Result<Trace, ConvertError> {
    Ok(Trace {
        applied: wire.applied_revision,
        namespace: wire.namespace,
        answer: answer(field::required("answer", wire.answer)?)?,
        balancers: field::list("balancers", wire.balancers, balancer)?,
        ways: field::list("ways", wire.ways, way)?,
    })
}

try_from_wire!(Trace => Trace, trace, "trace");

impl From<&NameAnswer> for wire::trace::Answer {
    fn from(answer: &NameAnswer) -> Self {
        let (kind, addrs, why) = match answer {
            NameAnswer::Found(addrs) => (Kind::Found, texts(addrs), String::new()),
            NameAnswer::NoAddress => (Kind::NoAddress, Vec::new(), String::new()),
            NameAnswer::NoSuchName => (Kind::NoSuchName, Vec::new(), String::new()),
            NameAnswer::Failed(why) => (Kind::Failed, Vec::new(), why.clone()),
        };
        wire::trace::Answer { kind: kind.into(), addrs, why }
    }
}

fn answer(wire: wire::trace::Answer) -> Result<NameAnswer, ConvertError> {
    Ok(match wire.kind() {
        Kind::Found => NameAnswer::Found(addrs("answer.addrs", &wire.addrs)?),
        Kind::NoAddress => NameAnswer::NoAddress,
        Kind::NoSuchName => NameAnswer::NoSuchName,
        Kind::Failed => NameAnswer::Failed(wire.why),
        Kind::Unspecified => return Err(ConvertError::at("answer.kind", "is missing")),
    })
}

impl From<&LoadBalancer> for wire::trace::Balancer {
    fn from(balancer: &LoadBalancer) -> Self {
        wire::trace::Balancer {
            addr: balancer.addr.to_string(),
            backend: balancer.by.to_string(),
            intact: balancer.intact,
            to: texts(&balancer.to),
        }
    }
}

fn balancer(wire: wire::trace::Balancer) -> Result<LoadBalancer, ConvertError> {
    let by = VipBackend::from_name(&wire.backend);
    Ok(LoadBalancer {
        addr: field::ip("addr", &wire.addr)?,
        by: by.ok_or_else(|| {
            ConvertError::at("backend", "unknown balancer: the sender may run a newer version")
        })?,
        intact: wire.intact,
        to: addrs("to", &wire.to)?,
    })
}

impl From<&NetworkPath> for wire::trace::Way {
    fn from(way: &NetworkPath) -> Self {
        let lacks = way.lacks.iter();
        let tunnel = |tunnel: Tunnel| wire::trace::Tunnel {
            node_addr: tunnel.node_addr.to_string(),
            encrypted: tunnel.epoch.is_some(),
            key_epoch: tunnel.epoch.unwrap_or_default(),
        };
        wire::trace::Way {
            to: way.to.to_string(),
            mtu: way.mtu,
            full_size_passes: way.full_size_passes,
            lacks: lacks.map(|piece| wire::trace::Piece::from(*piece).into()).collect(),
            reached: wire::trace::Reached::from(way.reached).into(),
            tunnel: way.tunnel.map(tunnel),
        }
    }
}

pub(super) fn way(wire: wire::trace::Way) -> Result<NetworkPath, ConvertError> {
    let tunnel = |tunnel: wire::trace::Tunnel| -> Result<Tunnel, ConvertError> {
        Ok(Tunnel {
            node_addr: field::ip("tunnel.node_addr", &tunnel.node_addr)?,
            epoch: tunnel.encrypted.then_some(tunnel.key_epoch),
        })
    };
    Ok(NetworkPath {
        to: field::ip("to", &wire.to)?,
        mtu: wire.mtu,
        full_size_passes: wire.full_size_passes,
        lacks: field::list("lacks", wire.lacks, |piece| {
            field::enumeration::<wire::trace::Piece, PathElement>("", piece)
        })?,
        reached: field::enumeration::<wire::trace::Reached, ProbeResult>("reached", wire.reached)?,
        tunnel: wire.tunnel.map(tunnel).transpose()?,
    })
}

fn texts(addrs: &[IpAddr]) -> Vec<String> {
    addrs.iter().map(ToString::to_string).collect()
}

fn addrs(field: &str, texts: &[String]) -> Result<Vec<IpAddr>, ConvertError> {
    field::list(field, texts, |text| field::ip("", text))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::TaskId;

    fn ip(last: u8) -> IpAddr {
        IpAddr::from([10, 0, 1, last])
    }

    #[test]
    fn a_trace_and_its_query_survive_a_round_trip() {
        let answers = [
            NameAnswer::Found(vec![ip(1)]),
            NameAnswer::NoAddress,
            NameAnswer::NoSuchName,
            NameAnswer::Failed("nobody answers".to_owned()),
        ];
        for answer in answers {
            let way = |epoch, reached| NetworkPath {
                to: ip(3),
                mtu: 1390,
                full_size_passes: Some(true),
                lacks: vec![PathElement::Forwarding, PathElement::TunnelPeer],
                reached,
                tunnel: Some(Tunnel { node_addr: ip(9), epoch }),
            };
            let trace = Trace {
                applied: 7,
                namespace: true,
                answer,
                balancers: vec![LoadBalancer {
                    addr: ip(1),
                    by: VipBackend::Ipvs,
                    intact: true,
                    to: vec![ip(3)],
                }],
                ways: vec![way(Some(0), ProbeResult::Silent), way(None, ProbeResult::Answers)],
            };
            assert_eq!(wire::Trace::from(&trace).try_into(), Ok(trace));
        }
        let order = ConnectionQuery {
            task: TaskId::from_entropy(1),
            name: "web".to_owned(),
            port: Some(80),
        };
        assert_eq!(order.with_id(3).try_into(), Ok(order));
    }

    #[test]
    fn an_invalid_name_is_rejected() {
        let request = |name: String| wire::TraceRequest {
            task_id: TaskId::from_entropy(1).to_string(),
            name,
            ..wire::TraceRequest::default()
        };
        for name in [String::new(), "x".repeat(300)] {
            assert!(ConnectionQuery::try_from(request(name)).is_err());
        }
    }
}
