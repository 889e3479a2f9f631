//! Dumps kernel objects. If objects are added or removed during a dump, it may miss unchanged ones.
//! The kernel flags it as interrupted, and it is retried.

use std::io;

use futures::{Stream, StreamExt};
use nix::errno::Errno;
use rtnetlink::packet_core::{
    NLM_F_DUMP, NLM_F_DUMP_INTR, NLM_F_REQUEST, NetlinkMessage, NetlinkPayload,
};
use rtnetlink::packet_route::RouteNetlinkMessage;

use super::{Cause, Netlink};

/// Maximum attempts while objects keep changing. A dump takes microseconds, so only a host under
/// constant change needs more than two.
const DUMP_ATTEMPTS: u32 = 20;

impl Netlink {
    /// Dumps the objects selected by `request`. `pick` extracts them from the responses.
    pub(super) async fn dump<T>(
        &self,
        request: RouteNetlinkMessage,
        pick: impl Fn(RouteNetlinkMessage) -> Option<T>,
    ) -> Result<Vec<T>, Cause> {
        let mut handle = self.handle.clone();
        let start_dump = || {
            let mut request = NetlinkMessage::from(request.clone());
            request.header.flags = NLM_F_REQUEST | NLM_F_DUMP;
            handle.request(request).map_err(Cause::from)
        };
        repeat(start_dump, pick).await
    }
}

async fn repeat<T, S>(
    mut start_dump: impl FnMut() -> Result<S, Cause>,
    pick: impl Fn(RouteNetlinkMessage) -> Option<T>,
) -> Result<Vec<T>, Cause>
where
    S: Stream<Item = NetlinkMessage<RouteNetlinkMessage>>,
{
    for _ in 0..DUMP_ATTEMPTS {
        if let Some(whole) = read(start_dump()?, &pick).await? {
            return Ok(whole);
        }
    }
    Err(Cause::DumpInterrupted { tries: DUMP_ATTEMPTS })
}

/// Reads one dump; `None` if it was interrupted.
async fn read<T>(
    responses: impl Stream<Item = NetlinkMessage<RouteNetlinkMessage>>,
    pick: impl Fn(RouteNetlinkMessage) -> Option<T>,
) -> Result<Option<Vec<T>>, Cause> {
    let mut responses = std::pin::pin!(responses);
    let (mut found, mut interrupted) = (Vec::new(), false);
    while let Some(response) = responses.next().await {
        interrupted |= response.header.flags & NLM_F_DUMP_INTR != 0;
        if let NetlinkPayload::InnerMessage(message) = response.payload {
            found.extend(pick(message));
        } else if let NetlinkPayload::Error(error) = response.payload {
            return Err(rtnetlink::Error::NetlinkError(error).into());
        } else if let NetlinkPayload::Done(done) = response.payload {
            let error = Errno::from_raw(done.code.saturating_neg());
            if error == Errno::EINTR {
                interrupted = true;
            } else if done.code != 0 {
                return Err(Cause::Kernel(io::Error::from(error)));
            }
        } else {
            // The socket overflowed.
            interrupted = true;
        }
    }
    Ok((!interrupted).then_some(found))
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::{FutureExt, stream};
    use rtnetlink::packet_core::DoneMessage;
    use rtnetlink::packet_route::link::LinkMessage;

    type Answer = NetlinkMessage<RouteNetlinkMessage>;

    fn link(index: u32) -> Answer {
        let mut link = LinkMessage::default();
        link.header.index = index;
        RouteNetlinkMessage::NewLink(link).into()
    }

    fn done(code: i32) -> Answer {
        let mut done = DoneMessage::default();
        done.code = code;
        NetlinkMessage::new(Default::default(), NetlinkPayload::Done(done))
    }

    fn interrupted(mut response: Answer) -> Answer {
        response.header.flags |= NLM_F_DUMP_INTR;
        response
    }

    /// Dumps link indexes from a fake kernel that returns these dumps in order.
    fn list(listings: Vec<Vec<Answer>>) -> Result<Vec<u32>, Cause> {
        let mut listings = listings.into_iter();
        let pick = |message| {
            let RouteNetlinkMessage::NewLink(link) = message else {
                return None;
            };
            Some(link.header.index)
        };
        let start_dump = || Ok(stream::iter(listings.next().unwrap_or_default()));
        repeat(start_dump, pick).now_or_never().unwrap()
    }

    #[test]
    fn an_interrupted_dump_is_retried() {
        let listings = vec![
            vec![link(1), interrupted(link(3)), done(0)],
            vec![link(1), interrupted(done(0))],
            vec![link(1), done(-nix::libc::EINTR)],
            vec![link(1), link(2), link(3), done(0)],
            vec![done(0)],
        ];
        assert_eq!(list(listings).unwrap(), [1, 2, 3]);
    }

    #[test]
    fn an_always_interrupted_or_truncated_dump_is_an_error() {
        let restless = vec![vec![link(1), interrupted(done(0))]; 100];
        assert!(matches!(list(restless), Err(Cause::DumpInterrupted { .. })));
        let failed = list(vec![vec![link(1), done(-nix::libc::ENOENT)]]);
        assert!(matches!(failed, Err(Cause::Kernel(_))));
    }
}
