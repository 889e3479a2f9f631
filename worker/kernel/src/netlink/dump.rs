//! Lists kernel objects. The kernel marks a listing during which objects came or went, since it may
//! lack some that were there all the time; such a listing is repeated.

use std::io;

use futures::{Stream, StreamExt};
use nix::errno::Errno;
use rtnetlink::packet_core::{
    NLM_F_DUMP, NLM_F_DUMP_INTR, NLM_F_REQUEST, NetlinkMessage, NetlinkPayload,
};
use rtnetlink::packet_route::RouteNetlinkMessage;

use super::{Cause, Netlink};

/// Attempts before giving up on objects that keep changing. A listing takes microseconds, so only
/// a host that never rests needs more than two.
const TRIES: u32 = 20;

impl Netlink {
    /// Lists what `request` asks for. `pick` takes the objects out of the answers.
    pub(super) async fn dump<T>(
        &self,
        request: RouteNetlinkMessage,
        pick: impl Fn(RouteNetlinkMessage) -> Option<T>,
    ) -> Result<Vec<T>, Cause> {
        let mut handle = self.handle.clone();
        let ask = || {
            let mut request = NetlinkMessage::from(request.clone());
            request.header.flags = NLM_F_REQUEST | NLM_F_DUMP;
            handle.request(request).map_err(Cause::from)
        };
        repeat(ask, pick).await
    }
}

async fn repeat<T, S>(
    mut ask: impl FnMut() -> Result<S, Cause>,
    pick: impl Fn(RouteNetlinkMessage) -> Option<T>,
) -> Result<Vec<T>, Cause>
where
    S: Stream<Item = NetlinkMessage<RouteNetlinkMessage>>,
{
    for _ in 0..TRIES {
        if let Some(whole) = read(ask()?, &pick).await? {
            return Ok(whole);
        }
    }
    Err(Cause::Restless { tries: TRIES })
}

/// Reads one listing; `None` if it was interrupted.
async fn read<T>(
    answers: impl Stream<Item = NetlinkMessage<RouteNetlinkMessage>>,
    pick: impl Fn(RouteNetlinkMessage) -> Option<T>,
) -> Result<Option<Vec<T>>, Cause> {
    let mut answers = std::pin::pin!(answers);
    let (mut found, mut interrupted) = (Vec::new(), false);
    while let Some(answer) = answers.next().await {
        interrupted |= answer.header.flags & NLM_F_DUMP_INTR != 0;
        if let NetlinkPayload::InnerMessage(message) = answer.payload {
            found.extend(pick(message));
        } else if let NetlinkPayload::Error(refusal) = answer.payload {
            return Err(rtnetlink::Error::NetlinkError(refusal).into());
        } else if let NetlinkPayload::Done(done) = answer.payload {
            let refusal = Errno::from_raw(done.code.saturating_neg());
            if refusal == Errno::EINTR {
                interrupted = true;
            } else if done.code != 0 {
                return Err(Cause::Kernel(io::Error::from(refusal)));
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

    fn interrupted(mut answer: Answer) -> Answer {
        answer.header.flags |= NLM_F_DUMP_INTR;
        answer
    }

    /// Lists link numbers from a kernel that gives these listings one after another.
    fn list(listings: Vec<Vec<Answer>>) -> Result<Vec<u32>, Cause> {
        let mut listings = listings.into_iter();
        let pick = |message| {
            let RouteNetlinkMessage::NewLink(link) = message else {
                return None;
            };
            Some(link.header.index)
        };
        let ask = || Ok(stream::iter(listings.next().unwrap_or_default()));
        repeat(ask, pick).now_or_never().unwrap()
    }

    #[test]
    fn a_listing_that_was_interrupted_is_repeated() {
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
    fn a_listing_that_never_comes_to_rest_is_an_error_and_so_is_half_of_one() {
        let restless = vec![vec![link(1), interrupted(done(0))]; 100];
        assert!(matches!(list(restless), Err(Cause::Restless { .. })));
        let failed = list(vec![vec![link(1), done(-nix::libc::ENOENT)]]);
        assert!(matches!(failed, Err(Cause::Kernel(_))));
    }
}
