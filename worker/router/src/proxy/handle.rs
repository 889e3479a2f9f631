//! Handles a request: forwards it to a task, or responds locally.

use crate::balance::{pin, pin_value, sets_cookie};
use crate::filter;
use crate::filter::{Gzip, HeaderOp};
use crate::proxy::client_connection::Client;
use crate::proxy::error::ProxyError;
use crate::proxy::error_page::{page, text_response};
use crate::proxy::request_context::{REQUEST_ID, RequestContext};
use crate::proxy::response_body::{Payload, ResponseBody, UpstreamBody};
use crate::proxy::retry::Attempts;
use crate::proxy::route_backend::{RouteAction, RouteBackend, Upstream};
use crate::proxy::routes::RouteMatch;
use crate::proxy::send::send_request;
use crate::proxy::steps::{authenticate, redirect_response};
use crate::proxy::tunnel::tunnel;
use crate::proxy::upstream_request::{Upgrade, UpstreamRequest};
use crate::upstream::{Transfer, UpstreamResponse};
use http::header::{EXPECT, SET_COOKIE};
use http::{HeaderValue, Method, Request, Response, StatusCode, Version};
use http_body::Body;
use hyper::body::Incoming;
use hyper::upgrade::OnUpgrade;
use std::convert::Infallible;
use std::rc::Rc;
use std::time::Duration;
use weft_routes::{Balance, Compression, Scheme};

/// Tells a probe which task it has reached.
pub(crate) const ANSWERED_BY: http::HeaderName = http::HeaderName::from_static("weft-answered-by");
/// Path prefix of ACME HTTP-01 challenges.
const ACME_CHALLENGE_PREFIX: &str = "/.well-known/acme-challenge/";

/// Handles a request. Synchronous work is done up front to keep the future small, since it is moved
/// several times.
pub(crate) fn handle(
    client: Rc<Client>,
    request: Request<Incoming>,
) -> impl Future<Output = Result<Response<ResponseBody>, Infallible>> {
    let (head, body) = request.into_parts();
    // A client that waits for `100 Continue` sends no body after a final response.
    let sends = !body.is_end_stream() && !client.http2 && !head.headers.contains_key(EXPECT);
    let worker = &client.worker;
    let lingering = sends.then_some(&worker.lingering);
    let transfer = Transfer::new(body, &worker.timers, lingering);
    let mut context = RequestContext::begin(client, head);
    async move {
        let outcome = respond(&mut context, transfer.as_ref()).await;
        Ok(finish(context, outcome))
    }
}

/// Finalizes a response, and attaches the context so that the request is tracked to completion.
fn finish(
    mut context: Box<RequestContext>,
    outcome: Result<Outcome, ProxyError>,
) -> Response<ResponseBody> {
    let (mut response, upgraded) = outcome.unwrap_or_else(|error| {
        context.error = error.name();
        (page(&error, &context), None)
    });
    if let Some(passage) = &mut context.passage {
        passage.change_response(response.headers_mut());
    }
    let id = response.headers_mut().entry(REQUEST_ID);
    id.or_insert_with(|| context.request_id.clone());
    if context.client.connection.probed.is_some()
        && let Some(task) = context.open.as_ref().and_then(|it| it.task_id().as_str().parse().ok())
    {
        response.headers_mut().insert(ANSWERED_BY, task);
    }
    context.set_status(response.status());
    match upgraded {
        None => response.map(|payload| ResponseBody::new(payload, Some(context))),
        Some(Upgraded { client, task, idle }) => {
            let connection = context.client.clone();
            let tunnel = tokio::task::spawn_local(tunnel(context, client, task, idle));
            if !connection.http2 {
                connection.keep_tunnel(tunnel);
            }
            response.map(|payload| ResponseBody::new(payload, None))
        }
    }
}

/// Both ends of an upgraded connection.
struct Upgraded {
    client: OnUpgrade,
    task: OnUpgrade,
    idle: Duration,
}

type Outcome = (Response<Payload>, Option<Upgraded>);

async fn respond(
    context: &mut RequestContext,
    transfer: Option<&Rc<Transfer>>,
) -> Result<Outcome, ProxyError> {
    let worker = context.client.worker.clone();
    let mut attempts = Attempts::default();
    let mut admitted: Option<Rc<RouteBackend>> = None;
    if let Some(response) = acme_challenge(context).or_else(|| server_options(context)) {
        return Ok((response, None));
    }
    loop {
        let found = worker.routes().find(context, &attempts)?;
        let backend = &found.backend;
        context.backend = Some(backend.clone());
        if let Some(response) = local_response(context, &found)? {
            return Ok((response, None));
        }
        let Some(upstream) = backend.upstream() else {
            return Err(ProxyError::NoRoute);
        };
        // A request that took long to be admitted must not start again with each new revision.
        let same = |before: &Upstream| {
            std::ptr::eq(before, upstream)
                || before.key == upstream.key && before.forward == upstream.forward
        };
        if !admitted.as_ref().and_then(|admitted| admitted.upstream()).is_some_and(same)
            && let Some(response) =
                admit(context, upstream, found.path.as_deref(), transfer).await?
        {
            return Ok((response, None));
        }
        admitted = Some(backend.clone());
        let Some(target) = &found.target else {
            return Err(attempts.into_error());
        };
        context.open = Some(target.open());
        if !worker.is_current(&found.routes) {
            // The routes have changed, so the task may be about to stop.
            continue;
        }
        let path = found.path.as_deref();
        let upgrade =
            Upgrade::of(&context.head, upstream, path.unwrap_or(context.head.uri.path()))?;
        let changed = context.passage.as_ref().map(|passage| passage.path().to_owned());
        let upstream_request = UpstreamRequest {
            upstream,
            path: changed.as_deref().or(path),
            upgrade: &upgrade,
            transfer,
            is_retry: attempts.any(),
        };
        match send_request(context, &upstream_request, target).await {
            Ok(response) => {
                return client_response(context, &upstream_request, response, target.token);
            }
            Err(failure) => {
                let now = worker.timers.now();
                let method = &context.head.method;
                attempts.add(target.clone(), failure, method, &worker.budget, now)?;
            }
        }
    }
}

/// Responds to an ACME HTTP-01 challenge (RFC 8555, 8.3). Takes precedence over all routes, which
/// might redirect or require authentication.
fn acme_challenge(context: &RequestContext) -> Option<Response<Payload>> {
    let token = context.head.uri.path().strip_prefix(ACME_CHALLENGE_PREFIX)?;
    let routes = context.client.worker.routes();
    let challenge =
        routes.settings().challenges.iter().find(|challenge| challenge.token == token)?;
    let (kind, body) = ("application/octet-stream", challenge.answer.clone());
    Some(text_response(StatusCode::OK, &context.head, kind, body))
}

/// Responds to `OPTIONS *`, which asks about the server and matches no route (RFC 9110, 9.3.7).
fn server_options(context: &RequestContext) -> Option<Response<Payload>> {
    let head = &context.head;
    (head.method == Method::OPTIONS && head.uri.path() == "*")
        .then(|| text_response(StatusCode::OK, head, "text/plain", String::new()))
}

/// Returns the response for routes that need no task: redirects and denials.
fn local_response(
    context: &RequestContext,
    found: &RouteMatch,
) -> Result<Option<Response<Payload>>, ProxyError> {
    let tls_port = found.routes.settings().tls_port;
    let uri = &context.head.uri;
    let target = uri.path_and_query().map_or("/", |target| target.as_str());
    let (status, location) = match (found.https_only, &found.backend.action) {
        (Some(status), _) if context.origin.scheme == Scheme::Http => {
            (status, filter::to_https(context.host(), target, tls_port))
        }
        (_, RouteAction::Forward(_)) => return Ok(None),
        (_, RouteAction::Deny(status)) => return Err(ProxyError::Denied(*status)),
        (_, RouteAction::Refuse) => return Err(ProxyError::Refused),
        (_, RouteAction::Redirect(redirect)) => (
            StatusCode::from_u16(redirect.status).unwrap_or(StatusCode::FOUND),
            filter::location(redirect, context.origin.scheme, context.host(), target),
        ),
    };
    redirect_response(context, status, location.as_bytes()).map(Some)
}

/// Applies the route's rate limit, steps, authentication and body size limit. Returns the response
/// if a step answers the request.
async fn admit(
    context: &mut RequestContext,
    upstream: &Upstream,
    path: Option<&str>,
    transfer: Option<&Rc<Transfer>>,
) -> Result<Option<Response<Payload>>, ProxyError> {
    let forward = &upstream.forward;
    context.passage = None;
    if let Some(limit) = &forward.rate_limit {
        let limiter = &context.client.worker.clients.rate_limiter;
        limiter
            .admit(upstream.key, context.origin.client, limit)
            .map_err(ProxyError::RateLimited)?;
    }
    // Boxed, so that these rare paths do not enlarge the future of every request.
    if !forward.steps.is_empty()
        && let Some(response) = Box::pin(upstream.steps.run(context, upstream, path)).await?
    {
        return Ok(Some(response));
    }
    if let Some(users) = &upstream.users {
        Box::pin(authenticate(context, users, upstream.key, &context.head.headers)).await?;
    }
    match (forward.max_body, transfer) {
        (Some(bytes), Some(transfer)) if !transfer.limit(bytes) => Err(ProxyError::TooLarge),
        _ => Ok(None),
    }
}

/// Prepares a task's response for the client. `task` is the task's token.
fn client_response(
    context: &mut RequestContext,
    upstream_request: &UpstreamRequest<'_>,
    mut response: Response<Box<UpstreamResponse>>,
    task: u64,
) -> Result<Outcome, ProxyError> {
    let upstream = upstream_request.upstream;
    let idle = upstream.forward.timeouts.idle;
    let switched = response.status() == StatusCode::SWITCHING_PROTOCOLS;
    let upgraded = match (switched, upstream_request.upgrade) {
        // The client did not request an upgrade.
        (true, Upgrade::None) => return Err(ProxyError::BadResponse),
        // Any 2xx status would turn the stream into a tunnel.
        (false, Upgrade::Stream) if response.status().is_success() => {
            return Err(ProxyError::BadResponse);
        }
        (false, _) => None,
        (true, _) => {
            let client =
                context.head.extensions.remove::<OnUpgrade>().ok_or(ProxyError::BadResponse)?;
            let task = hyper::upgrade::on(&mut response);
            // Draining does not wait for upgraded connections.
            context.open.iter_mut().for_each(|open| open.release());
            Some(Upgraded { client, task, idle })
        }
    };
    *response.version_mut() = Version::HTTP_11;
    let status = response.status();
    let size = response.body().size_hint().exact();
    let headers = response.headers_mut();
    filter::strip_response(headers);
    HeaderOp::apply(&upstream.response_headers, headers);
    if let Some(passage) = &mut context.passage {
        if size.is_some_and(|size| size > passage.max_response) {
            return Err(ProxyError::ResponseTooLarge);
        }
        passage.change_response(headers);
    }
    match upstream_request.upgrade {
        Upgrade::Header(to) if switched => {
            headers.insert(http::header::CONNECTION, HeaderValue::from_static("upgrade"));
            headers.insert(http::header::UPGRADE, to.clone());
        }
        Upgrade::Stream if switched => {
            headers.remove(http::header::SEC_WEBSOCKET_ACCEPT);
            *response.status_mut() = StatusCode::OK;
        }
        Upgrade::None | Upgrade::Header(_) | Upgrade::Stream => {}
    }
    let headers = response.headers_mut();
    if upstream_request.transfer.is_some_and(|transfer| transfer.release()) && !switched {
        // The client may or may not send the body now, so nothing after it can be read.
        headers.insert(http::header::CONNECTION, HeaderValue::from_static("close"));
    }
    set_sticky_cookie(context, upstream, task, headers);
    let compress = compression(context, upstream).is_some_and(|compression| {
        let request = &context.head.headers;
        !response.body().is_end_stream()
            && filter::negotiate_gzip(compression, request, status, size, response.headers_mut())
    });
    let response = response.map(|body| {
        Payload::Task(UpstreamBody {
            body,
            transfer: upstream_request.transfer.cloned(),
            idle,
            gzip: compress.then(|| Box::new(Gzip::default())),
        })
    });
    Ok((response, upgraded))
}

/// Returns the settings for compressing a response; `None` if the route does not compress.
fn compression<'a>(context: &'a RequestContext, upstream: &Upstream) -> Option<&'a Compression> {
    static ALL_TEXT: Compression =
        Compression { included: Vec::new(), excluded: Vec::new(), min_size: None };
    let of_step = context.passage.as_ref().and_then(|passage| passage.compression.as_deref());
    of_step.or(upstream.forward.compress.then_some(&ALL_TEXT))
}

/// Sets the sticky cookie, if the route has session affinity.
fn set_sticky_cookie(
    context: &RequestContext,
    upstream: &Upstream,
    task: u64,
    headers: &mut http::HeaderMap,
) {
    let Some(cookie) = &upstream.pin else {
        return;
    };
    let known = pin(&context.head.headers, &cookie.name) == Some(task);
    let session_starts = match &upstream.forward.balance {
        Balance::ApplicationCookie(name) => sets_cookie(headers, name),
        Balance::LeastRequests
        | Balance::RoundRobin
        | Balance::ClientAddress
        | Balance::RouterCookie(_) => true,
    };
    if session_starts && !known {
        headers.extend(pin_value(cookie, task).map(|value| (SET_COOKIE, value)));
    }
}
