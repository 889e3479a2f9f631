//! Runs one task's DNS server. Its sockets are in the task's namespace, and are served by the
//! daemon's threads.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use arc_swap::ArcSwap;
use hickory_proto::op::{Message, ResponseCode};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use super::answer::{Decision, Transport};
use super::forward::Forwarding;
use super::quota::{FORWARDS, Permit, Quota};
use super::sockets::Sockets;
use super::table::DnsTable;
use super::{address_query, answer, forward, tcp, udp};

/// Error while starting a server.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The UDP socket cannot be registered with the runtime. It must be non-blocking.
    #[error("failed to register the resolver's udp socket with the runtime")]
    RegisterUdp {
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// The TCP socket cannot be registered with the runtime. It must be non-blocking.
    #[error("failed to register the resolver's tcp socket with the runtime")]
    RegisterTcp {
        /// The cause.
        #[source]
        source: io::Error,
    },
}

/// Data that the server answers from, replaced as a whole.
#[derive(Debug)]
struct View {
    table: Arc<DnsTable>,
    forwarding: Forwarding,
}

/// A running resolver. Dropping it stops it and closes its sockets.
#[derive(Debug)]
pub struct DnsServer {
    handle: DnsHandle,
    // Never joined: dropping it aborts the loops.
    _loops: JoinSet<()>,
}

/// Changes a running resolver's answers.
#[derive(Clone, Debug)]
pub struct DnsHandle {
    view: Arc<ArcSwap<View>>,
}

impl DnsServer {
    /// Starts answering on `sockets`. Must be called within a tokio runtime.
    pub fn start(
        sockets: Sockets,
        table: Arc<DnsTable>,
        forwarding: Forwarding,
    ) -> Result<Self, StartError> {
        // Waiting for it to be writable as well would wake the runtime after every response.
        #[expect(
            deprecated,
            reason = "the replacement is unsafe; the socket owns its descriptor, so this is sound"
        )]
        let udp = AsyncFd::with_interest(sockets.udp, Interest::READABLE)
            .map_err(|source| StartError::RegisterUdp { source })?;
        let tcp = TcpListener::from_std(sockets.tcp)
            .map_err(|source| StartError::RegisterTcp { source })?;
        let view = Arc::new(ArcSwap::from_pointee(View { table, forwarding }));
        let responder = Arc::new(Responder {
            view: Arc::clone(&view),
            forwards: Quota::of(&FORWARDS),
            warned: AtomicBool::new(false),
        });
        let mut loops = JoinSet::new();
        loops.spawn(udp::serve(Arc::new(udp), Arc::clone(&responder)));
        loops.spawn(tcp::serve(tcp, responder));
        Ok(Self { handle: DnsHandle { view }, _loops: loops })
    }

    /// Returns a handle for updates.
    pub fn handle(&self) -> DnsHandle {
        self.handle.clone()
    }
}

impl DnsHandle {
    /// Atomically replaces the table and the forwarding policy. Every query sees either the old or
    /// the new pair; none is blocked or lost.
    pub fn update(&self, table: Arc<DnsTable>, forwarding: Forwarding) {
        self.view.store(Arc::new(View { table, forwarding }));
    }
}

/// Handles packets from both sockets.
#[derive(Debug)]
pub(super) struct Responder {
    view: Arc<ArcSwap<View>>,
    forwards: Arc<Quota>,
    /// Whether the log says that the task has exceeded its forwards.
    warned: AtomicBool,
}

/// Next step of a socket loop for a packet.
#[derive(Debug)]
pub(super) enum Next {
    Nothing,
    /// The response is in the output buffer.
    Send,
    /// Call [`Responder::forward`] without blocking the loop.
    Forward(Pending),
}

/// Query that is to be forwarded upstream.
#[derive(Debug)]
pub(super) struct Pending {
    request: Message,
    forwarding: Forwarding,
    permit: Permit,
}

impl Responder {
    /// Handles `packet`. A locally generated response is written to `out`.
    pub(super) fn respond(&self, packet: &[u8], transport: Transport, out: &mut Vec<u8>) -> Next {
        let view = self.view.load();
        // A counter would fall in step with the client, whose lookups are two queries each.
        let rotation = rand::random::<u32>() as usize;
        if address_query::answer(packet, &view.table, transport, rotation, out) {
            return Next::Send;
        }
        let may_forward = matches!(view.forwarding, Forwarding::To(_));
        match answer::decide(packet, &view.table, may_forward, rotation) {
            Decision::Ignore => Next::Nothing,
            Decision::Reply(mut reply) => encoded(&mut reply, transport, out),
            Decision::Forward(request) => {
                let Some(permit) = self.forwards.try_acquire() else {
                    self.warn_once(&request);
                    let mut reply = answer::failure(&request, ResponseCode::ServFail);
                    let limit = answer::size_limit(&request, transport);
                    let written = answer::encode(&mut reply, limit, out);
                    return if written.is_ok() { Next::Send } else { Next::Nothing };
                };
                let forwarding = view.forwarding.clone();
                Next::Forward(Pending { request, forwarding, permit })
            }
        }
    }

    fn warn_once(&self, refused: &Message) {
        if let Some(question) = refused.queries.first()
            && !self.warned.swap(true, Ordering::Relaxed)
        {
            tracing::warn!(
                name = %question.name(),
                "a task has too many unanswered DNS queries for external names, and further ones \
                 fail: check the node's resolvers"
            );
        }
    }

    /// Forwards a query to the node's resolvers and writes their answer, or SERVFAIL, to `out`.
    /// Returns true if there is something to send.
    pub(super) async fn forward(
        &self,
        pending: Pending,
        packet: &[u8],
        transport: Transport,
        out: &mut Vec<u8>,
    ) -> bool {
        let Pending { request, forwarding, permit } = pending;
        let answer = match (&forwarding, request.queries.first()) {
            (Forwarding::To(upstreams), Some(question)) => upstreams
                .ask(packet, question)
                .await
                .inspect_err(|error| tracing::debug!(%error, "dns query failed"))
                .ok(),
            _ => None,
        };
        drop(permit);
        let limit = answer::size_limit(&request, transport);
        let mut reply = match answer {
            Some(mut bytes) => {
                forward::set_id(&mut bytes, request.metadata.id);
                if bytes.len() <= usize::from(limit) {
                    *out = bytes;
                    return true;
                }
                truncated(&request, &bytes)
            }
            None => answer::failure(&request, ResponseCode::ServFail),
        };
        answer::encode(&mut reply, limit, out).is_ok()
    }
}

/// Decodes an upstream answer that is too large for the client, to be truncated.
fn truncated(request: &Message, bytes: &[u8]) -> Message {
    Message::from_vec(bytes).unwrap_or_else(|_| {
        let mut reply = answer::failure(request, ResponseCode::NoError);
        reply.metadata.truncation = true;
        reply
    })
}

fn encoded(reply: &mut Message, transport: Transport, out: &mut Vec<u8>) -> Next {
    match answer::encode_reply(reply, transport, out) {
        Ok(()) => Next::Send,
        Err(error) => {
            tracing::warn!(%error, "cannot encode dns response");
            Next::Nothing
        }
    }
}
