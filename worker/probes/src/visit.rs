//! Requests a page as an anonymous visitor does.

use http::header::{ACCEPT, HOST, LOCATION, USER_AGENT};
use http::{Request, Response, Uri};
use hyper::body::Incoming;
use std::time::Duration;
use tokio::time::timeout;
use weft_proto::TaskId;
use weft_proto::stats::REDIRECT_LOOP;

const MAX_REDIRECTS: usize = 8;
/// A body is read only so that the task logs no broken pipe, up to this many bytes,
const MAX_BODY: usize = 4 << 20;
/// and for this long.
const BODY_TIME: Duration = Duration::from_secs(1);

/// Where the requests of a probe go. No URL and no redirect can lead them anywhere else.
pub trait Site: Send + Sync + 'static {
    /// Returns the task that should answer.
    fn task(&self) -> TaskId;

    /// Checks whether a visitor who follows a redirect within a host stays on this site.
    fn contains(&self, from: &Uri, to: &Uri) -> bool;

    /// Sends the request for a URL.
    fn send(
        &self,
        url: &Uri,
        request: Request<Vec<u8>>,
    ) -> impl Future<Output = Result<Answer, NoAnswer>> + Send;
}

/// The answer to one request.
#[derive(Debug)]
pub struct Answer {
    /// Its body has not been read.
    pub response: Response<Incoming>,
    /// `None` if the router has answered itself.
    pub task: Option<TaskId>,
}

/// Why a request got no answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoAnswer {
    /// The site has refused or closed the connection, or does not speak HTTP.
    Closed,
    /// The cause is on this node, so it says nothing about the site.
    Unsent,
}

/// Follows the redirects within a site. Returns the last status, and unless that is the router's own,
/// the first task that has answered.
pub(crate) async fn visit<S: Site>(
    site: &S,
    mut url: Uri,
) -> Result<(u16, Option<TaskId>), NoAnswer> {
    let mut first = None;
    for _ in 0..=MAX_REDIRECTS {
        let request = request(&url).ok_or(NoAnswer::Unsent)?;
        let Answer { response, task } = site.send(&url, request).await?;
        let status = response.status();
        let next = response
            .headers()
            .get(LOCATION)
            .filter(|_| status.is_redirection())
            .and_then(|it| within_host(&url, it.to_str().ok()?))
            .filter(|next| site.contains(&url, next));
        first = first.or(task);
        drop(timeout(BODY_TIME, weft_http::buffer(response, MAX_BODY)).await);
        match next {
            Some(next) => url = next,
            None => return Ok((status.as_u16(), task.and(first))),
        }
    }
    Ok((REDIRECT_LOOP, first))
}

fn request(url: &Uri) -> Option<Request<Vec<u8>>> {
    Request::get(url.path_and_query()?.as_str())
        .header(HOST, url.authority()?.as_str())
        .header(USER_AGENT, "weft-probe")
        .header(ACCEPT, "text/html, */*")
        .body(Vec::new())
        .ok()
}

fn within_host(url: &Uri, location: &str) -> Option<Uri> {
    let scheme = url.scheme()?;
    let next = match location.as_bytes() {
        [b'/', b'/', ..] => format!("{scheme}:{location}"),
        [b'/', ..] => format!("{scheme}://{}{location}", url.authority()?),
        _ => location.to_owned(),
    };
    next.parse().ok().filter(|next: &Uri| next.scheme().is_some() && next.host() == url.host())
}
