//! Makes calls that cost the managers much more than their sender, which shares their CPUs.

use crate::fleet::{create_service, idle_service};
use bytes::{BufMut, Bytes};
use futures::{StreamExt, TryStreamExt};
use http_body::Frame;
use http_body_util::{BodyExt, Full};
use prost::Message;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use tonic::body::Body;
use tonic::transport::Channel;
use tonic::{Code, Status};
use tower::ServiceExt;
use weft_proto::wire;
use weft_proto::wire::control_client::ControlClient;

/// Length of gRPC's prefix: a flag for compression, and the length of the message.
const PREFIX: usize = 5;
/// Services that are created concurrently.
const AT_ONCE: usize = 8;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Call {
    /// Changes one of the many labels of a service without tasks.
    Write,
    /// Lists all tasks.
    List,
}

/// Part of [`wire::UpdateServiceResponse`].
#[derive(Message)]
struct Updated {
    #[prost(message, optional, tag = "1")]
    service: Option<Versioned>,
}

/// Part of [`wire::Service`].
#[derive(Message)]
struct Versioned {
    #[prost(message, optional, tag = "1")]
    meta: Option<wire::Meta>,
}

/// The services that are written to, in turn.
pub(super) struct Calls {
    /// What all writes have in common, encoded.
    shared: Vec<u8>,
    /// The highest acknowledged version of each service.
    versions: Vec<AtomicU64>,
    turn: AtomicUsize,
    sent: AtomicUsize,
}

impl Calls {
    pub(super) async fn create(
        control: &ControlClient<Channel>,
        services: usize,
        labels: usize,
    ) -> anyhow::Result<Arc<Calls>> {
        let created = (0..services).map(|n| create_service(control, idle_service(name(n))));
        futures::stream::iter(created).buffer_unordered(AT_ONCE).try_collect::<()>().await?;
        Ok(Arc::new(Calls::new(services, labels)))
    }

    fn new(services: usize, labels: usize) -> Calls {
        let label = |n: usize| wire::Label { key: format!("{n:x}"), value: "x".to_owned() };
        let labels = (0..labels).map(label).collect();
        let spec = Some(wire::ServiceSpec { labels, ..idle_service(String::new()) });
        Calls {
            shared: wire::UpdateServiceRequest { spec, ..Default::default() }.encode_to_vec(),
            versions: (0..services).map(|_| AtomicU64::new(0)).collect(),
            turn: AtomicUsize::new(0),
            sent: AtomicUsize::new(0),
        }
    }

    /// Counts the calls that got an HTTP/2 stream, and so no longer wait in the client.
    pub(super) fn sent(&self) -> usize {
        self.sent.load(Relaxed)
    }

    /// Counts the services whose stored version is older than an acknowledged one.
    pub(super) fn lost(&self, stored: &BTreeMap<String, u64>) -> usize {
        let versions = self.versions.iter().map(|version| version.load(Relaxed)).enumerate();
        versions.filter(|(n, version)| stored.get(&name(*n)) < Some(version)).count()
    }

    pub(super) async fn call(self: Arc<Self>, call: Call, channel: Channel) -> Result<(), Status> {
        let turn = self.turn.fetch_add(1, Relaxed);
        let request = Arc::clone(&self).request(call, turn);
        let response = channel.oneshot(request).await;
        let response = response.map_err(|error| Status::from_error(Box::new(error)))?;
        let mut status = Status::from_header_map(response.headers());
        let (mut body, mut message) = (response.into_body(), Vec::<u8>::new());
        let status = loop {
            if let Some(status) = status.take() {
                break status;
            }
            let frame = body.frame().await.ok_or_else(|| Status::cancelled("no status"))??;
            match frame.into_data() {
                Ok(data) if call == Call::Write => message.extend_from_slice(&data),
                Ok(_) => {}
                Err(end) => status = end.trailers_ref().and_then(Status::from_header_map),
            }
        };
        if status.code() != Code::Ok {
            return Err(status);
        }
        if call == Call::Write {
            let version = version(&message).ok_or_else(|| Status::internal("no version"))?;
            self.versions[turn % self.versions.len()].fetch_max(version, Relaxed);
        }
        Ok(())
    }

    fn request(self: Arc<Self>, call: Call, turn: usize) -> http::Request<Body> {
        let (path, message) = match call {
            Call::Write => ("/weft.v1.Control/UpdateService", self.write(turn)),
            Call::List => ("/weft.v1.Control/ListTasks", Bytes::from_static(&[0; PREFIX])),
        };
        // The connection reads the body once it has opened the stream.
        let body = Full::new(message).map_frame(move |frame: Frame<Bytes>| {
            self.sent.fetch_add(1, Relaxed);
            frame
        });
        let mut request = http::Request::new(Body::new(body));
        *request.method_mut() = http::Method::POST;
        *request.uri_mut() = http::Uri::from_static(path);
        *request.version_mut() = http::Version::HTTP_2;
        for (name, value) in [("content-type", "application/grpc"), ("te", "trailers")] {
            request.headers_mut().insert(name, http::HeaderValue::from_static(value));
        }
        request
    }

    /// Encodes only what is new: Protobuf merges messages that follow each other.
    fn write(&self, turn: usize) -> Bytes {
        let target = name(turn % self.versions.len());
        let labels = vec![wire::Label { key: "turn".to_owned(), value: turn.to_string() }];
        let spec = Some(wire::ServiceSpec { name: target.clone(), labels, ..Default::default() });
        let own = wire::UpdateServiceRequest { target, spec, ..Default::default() }.encode_to_vec();
        let length = self.shared.len() + own.len();
        let mut framed = Vec::<u8>::with_capacity(PREFIX + length);
        framed.put_u8(0);
        framed.put_u32(u32::try_from(length).unwrap_or(u32::MAX));
        framed.put_slice(&self.shared);
        framed.put_slice(&own);
        framed.into()
    }
}

fn name(service: usize) -> String {
    format!("flood-{service}")
}

fn version(response: &[u8]) -> Option<u64> {
    Some(Updated::decode(response.get(PREFIX..)?).ok()?.service?.meta?.version)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_service_that_is_missing_or_older_than_its_acknowledged_write_is_lost() {
        let calls = Calls::new(4, 0);
        for version in &calls.versions {
            version.store(7, Relaxed);
        }
        assert_eq!(calls.lost(&BTreeMap::from([(name(0), 6), (name(1), 7), (name(2), 8)])), 2);
    }
}
