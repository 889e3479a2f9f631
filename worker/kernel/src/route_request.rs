//! Sends one request to rtnetlink and waits for its response, without a runtime.

use netlink_packet_core::{NLM_F_ACK, NLM_F_REQUEST, NetlinkMessage, NetlinkPayload};
use netlink_packet_route::RouteNetlinkMessage;
use netlink_sys::protocols::NETLINK_ROUTE;
use netlink_sys::{Socket, SocketAddr};
use std::io;

/// Sends a request in the namespace of the calling thread, and blocks until the kernel acknowledges
/// it.
pub(crate) fn send(request: RouteNetlinkMessage) -> io::Result<()> {
    let mut request = NetlinkMessage::from(request);
    request.header.flags = NLM_F_REQUEST | NLM_F_ACK;
    request.finalize();
    let mut bytes = vec![0; request.buffer_len()];
    request.serialize(&mut bytes);

    let mut socket = Socket::new(NETLINK_ROUTE)?;
    socket.bind_auto()?;
    socket.send_to(&bytes, &SocketAddr::new(0, 0), 0)?;
    let (response, _) = socket.recv_from_full()?;
    let response = NetlinkMessage::<RouteNetlinkMessage>::deserialize(&response)
        .map_err(|cause| io::Error::new(io::ErrorKind::InvalidData, cause))?;
    if let NetlinkPayload::Error(error) = response.payload
        && error.code.is_some()
    {
        return Err(error.to_io());
    }
    Ok(())
}
