//! Converts traces of published ports.

use crate::convert::trace::way;
use crate::convert::{ConvertError, field, try_from_wire};
use crate::spec::Protocol;
use crate::trace::{PortQuery, PortTrace, TraceQuery};
use crate::wire;

impl PortQuery {
    /// The request for an agent; `id` matches the response to it.
    pub fn with_id(&self, id: u64) -> wire::TraceRequest {
        wire::TraceRequest {
            id,
            published: Some(wire::PublishedPort {
                protocol: wire::Protocol::from(self.protocol).into(),
                port: self.port.into(),
                called: self.called,
            }),
            ..wire::TraceRequest::default()
        }
    }
}

fn order(wire: wire::PublishedPort) -> Result<PortQuery, ConvertError> {
    Ok(PortQuery {
        protocol: field::enumeration::<wire::Protocol, Protocol>("protocol", wire.protocol)?,
        port: field::port("port", wire.port)?,
        called: wire.called,
    })
}

try_from_wire!(PublishedPort => PortQuery, order, "published port");

fn question(wire: wire::TraceRequest) -> Result<TraceQuery, ConvertError> {
    match wire.published {
        Some(port) => Ok(TraceQuery::Port(port.try_into()?)),
        None => Ok(TraceQuery::Connection(wire.try_into()?)),
    }
}

try_from_wire!(TraceRequest => TraceQuery, question, "question");

impl From<&PortTrace> for wire::Trace {
    fn from(trace: &PortTrace) -> Self {
        wire::Trace {
            applied_revision: trace.applied,
            ways: trace.ways.iter().map(Into::into).collect(),
            published: Some(wire::trace::Published {
                intact: trace.intact,
                to: trace.to.iter().map(ToString::to_string).collect(),
                dropped_by: trace.dropped_by.clone().unwrap_or_default(),
            }),
            ..wire::Trace::default()
        }
    }
}

fn trace(wire: wire::Trace) -> Result<PortTrace, ConvertError> {
    let published = field::required("published", wire.published)?;
    Ok(PortTrace {
        applied: wire.applied_revision,
        intact: published.intact,
        to: field::list("to", &published.to, |to| field::socket("", to))?,
        dropped_by: Some(published.dropped_by).filter(|by| !by.is_empty()),
        ways: field::list("ways", wire.ways, way)?,
    })
}

try_from_wire!(Trace => PortTrace, trace, "trace of a port");

#[cfg(test)]
mod tests {
    use super::*;
    use crate::trace::{NetworkPath, PathElement, ProbeResult};

    #[test]
    fn a_port_query_and_its_trace_survive_a_round_trip() {
        let order = PortQuery { protocol: Protocol::Udp, port: 53, called: true };
        let read = TraceQuery::try_from(order.with_id(3));
        assert_eq!(read, Ok(TraceQuery::Port(order)));
        for dropped_by in [None, Some("chain FORWARD of table ip filter".to_owned())] {
            let trace = PortTrace {
                applied: 7,
                intact: true,
                to: vec!["10.255.2.10:53".parse().unwrap()],
                dropped_by,
                ways: vec![NetworkPath {
                    to: "10.255.2.10".parse().unwrap(),
                    mtu: 1390,
                    full_size_passes: Some(true),
                    lacks: vec![PathElement::MeshRules, PathElement::Route],
                    reached: ProbeResult::Refuses,
                    tunnel: None,
                }],
            };
            assert_eq!(wire::Trace::from(&trace).try_into(), Ok(trace));
        }
    }

    #[test]
    fn a_connection_trace_is_not_a_port_trace() {
        assert!(PortTrace::try_from(wire::Trace::default()).is_err());
    }
}
