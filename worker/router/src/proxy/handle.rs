//! Handles a request: forwards it to a task, or responds locally.

use crate::balance::{pin, pin_value, sets_cookie};
use crate::filter;
use crate::filter::{Change, Gzip, Refusal};
use crate::proxy::client_connection::Client;
use crate::proxy::error::Problem;
use crate::proxy::error_page::{page, text_response};
use crate::proxy::request_context::{Flow, REQUEST_ID};
use crate::proxy::response_body::{Answer, Download, Payload};
use crate::proxy::retry::Tried;
use crate::proxy::route_backend::{Delivery, Member, Plan};
use crate::proxy::send::deliver;
use crate::proxy::tunnel::tunnel;
use crate::proxy::upstream_request::{Parcel, Upgrade};
use crate::upstream::{Reply, Transfer};
use http::header::{EXPECT, LOCATION, SET_COOKIE};
use http::{HeaderValue, Request, Response, StatusCode, Version};
use http_body::Body;
use hyper::body::Incoming;
use hyper::upgrade::OnUpgrade;
use std::convert::Infallible;
use std::rc::Rc;
use std::time::Duration;
use weft_routes::{Balance, Scheme};

/// Path prefix of ACME HTTP-01 challenges.
const CHALLENGES: &str = "/.well-known/acme-challenge/";

/// Handles a request. Synchronous work is done up front to keep the future small, since it is moved
/// several times.
pub(crate) fn handle(
    client: Rc<Client>,
    request: Request<Incoming>,
) -> impl Future<Output = Result<Response<Answer>, Infallible>> {
    let (head, body) = request.into_parts();
    // A client that waits for `100 Continue` sends no body after a final response.
    let sends = !body.is_end_stream() && !client.http2 && !head.headers.contains_key(EXPECT);
    let worker = &client.worker;
    let leftovers = sends.then_some(&worker.leftovers);
    let transfer = Transfer::new(body, &worker.watch, leftovers);
    let mut flow = Flow::begin(client, head);
    async move {
        let answered = answer(&mut flow, transfer.as_ref()).await;
        Ok(finish(flow, answered))
    }
}

/// Finalizes a response, and attaches the context so that the request is tracked to completion.
fn finish(mut flow: Box<Flow>, answered: Result<Answered, Problem>) -> Response<Answer> {
    let (mut response, upgraded) = answered.unwrap_or_else(|problem| {
        flow.error = problem.name();
        (page(&problem, &flow), None)
    });
    let id = response.headers_mut().entry(REQUEST_ID);
    id.or_insert_with(|| flow.request_id.clone());
    flow.answer(response.status());
    match upgraded {
        None => response.map(|payload| Answer::new(payload, Some(flow))),
        Some(Upgraded { client, task, idle }) => {
            let connection = flow.client.clone();
            let tunnel = tokio::task::spawn_local(tunnel(flow, client, task, idle));
            if !connection.http2 {
                connection.keep_tunnel(tunnel);
            }
            response.map(|payload| Answer::new(payload, None))
        }
    }
}

/// Both ends of an upgraded connection.
struct Upgraded {
    client: OnUpgrade,
    task: OnUpgrade,
    idle: Duration,
}

type Answered = (Response<Payload>, Option<Upgraded>);

async fn answer(flow: &mut Flow, transfer: Option<&Rc<Transfer>>) -> Result<Answered, Problem> {
    let worker = flow.client.worker.clone();
    let mut tried = Tried::default();
    let mut admitted: Option<Rc<Member>> = None;
    if let Some(proof) = proof(flow) {
        return Ok((proof, None));
    }
    loop {
        let found = worker.routes().find(flow, &tried)?;
        let member = &found.member;
        flow.member = Some(member.clone());
        if let Some(response) = own_answer(flow, member, found.routes.settings().tls_port)? {
            return Ok((response, None));
        }
        let Some(delivery) = member.delivery() else {
            return Err(Problem::NoRoute);
        };
        if !admitted.is_some_and(|admitted| Rc::ptr_eq(&admitted, member)) {
            admit(flow, delivery, transfer).await?;
        }
        admitted = Some(member.clone());
        let Some(target) = &found.target else {
            return Err(tried.give_up());
        };
        flow.open = Some(target.open());
        if !worker.is_current(&found.routes) {
            // The routes have changed, so the task may be about to stop.
            continue;
        }
        let path = found.path.as_deref();
        let upgrade = Upgrade::of(&flow.head, delivery, path.unwrap_or(flow.head.uri.path()))?;
        let parcel = Parcel { delivery, path, upgrade: &upgrade, transfer, again: tried.any() };
        match deliver(flow, &parcel, target).await {
            Ok(response) => return passed_on(flow, &parcel, response, target.token),
            Err(failure) => {
                let now = worker.watch.now();
                let method = &flow.head.method;
                tried.add(target.clone(), failure, method, &worker.budget, now)?;
            }
        }
    }
}

/// Responds to an ACME HTTP-01 challenge (RFC 8555, 8.3). Takes precedence over all routes, which
/// might redirect or require authentication.
fn proof(flow: &Flow) -> Option<Response<Payload>> {
    let token = flow.head.uri.path().strip_prefix(CHALLENGES)?;
    let routes = flow.client.worker.routes();
    let answer = routes.settings().challenges.iter().find(|challenge| challenge.token == token)?;
    let (kind, answer) = ("application/octet-stream", answer.answer.clone());
    Some(text_response(StatusCode::OK, &flow.head, kind, answer))
}

/// Returns the response for routes that need no task: redirects and denials.
fn own_answer(
    flow: &Flow,
    member: &Member,
    tls_port: u16,
) -> Result<Option<Response<Payload>>, Problem> {
    let uri = &flow.head.uri;
    let target = uri.path_and_query().map_or("/", |target| target.as_str());
    let (status, location) = match (member.https_only, &member.plan) {
        (Some(status), _) if flow.origin.scheme == Scheme::Http => {
            (status, filter::to_https(flow.host(), target, tls_port))
        }
        (_, Plan::Forward(_)) => return Ok(None),
        (_, Plan::Deny(status)) => return Err(Problem::Denied(*status)),
        (_, Plan::Redirect(redirect)) => (
            StatusCode::from_u16(redirect.status).unwrap_or(StatusCode::FOUND),
            filter::location(redirect, flow.origin.scheme, flow.host(), target),
        ),
    };
    let kind = "text/plain; charset=utf-8";
    let mut response = text_response(status, &flow.head, kind, format!("{location}\n"));
    let location = HeaderValue::try_from(location)
        .map_err(|_| Problem::Malformed("The redirect location is invalid."))?;
    response.headers_mut().insert(LOCATION, location);
    Ok(Some(response))
}

/// Applies the route's rate limit, authentication and body size limit.
async fn admit(
    flow: &Flow,
    delivery: &Delivery,
    transfer: Option<&Rc<Transfer>>,
) -> Result<(), Problem> {
    let forward = &delivery.forward;
    let clients = &flow.client.worker.clients;
    if let Some(limit) = &forward.rate_limit {
        clients.rates.admit(delivery.key, flow.origin.client, limit).map_err(Problem::TooMany)?;
    }
    if let Some(users) = &delivery.users {
        let checked = &clients.checked;
        // Boxed, so that this rare path does not enlarge the future of every request.
        Box::pin(users.admit(delivery.key, &flow.head.headers, checked)).await.map_err(
            |refusal| match refusal {
                Refusal::Unknown => Problem::Unauthorized(users.challenge.clone()),
                Refusal::Busy => Problem::Busy,
            },
        )?;
    }
    match (forward.max_body, transfer) {
        (Some(bytes), Some(transfer)) if !transfer.limit(bytes) => Err(Problem::TooLarge),
        _ => Ok(()),
    }
}

/// Prepares a task's response for the client. `task` is the task's token.
fn passed_on(
    flow: &mut Flow,
    parcel: &Parcel<'_>,
    mut response: Response<Box<Reply>>,
    task: u64,
) -> Result<Answered, Problem> {
    let delivery = parcel.delivery;
    let idle = delivery.forward.timeouts.idle;
    let switched = response.status() == StatusCode::SWITCHING_PROTOCOLS;
    let upgraded = match (switched, parcel.upgrade) {
        // The client did not request an upgrade.
        (true, Upgrade::None) => return Err(Problem::BadAnswer),
        // Any 2xx status would turn the stream into a tunnel.
        (false, Upgrade::Stream) if response.status().is_success() => {
            return Err(Problem::BadAnswer);
        }
        (false, _) => None,
        (true, _) => {
            let client = flow.head.extensions.remove::<OnUpgrade>().ok_or(Problem::BadAnswer)?;
            let task = hyper::upgrade::on(&mut response);
            // Draining does not wait for upgraded connections.
            flow.open.iter_mut().for_each(|open| open.release());
            Some(Upgraded { client, task, idle })
        }
    };
    *response.version_mut() = Version::HTTP_11;
    let status = response.status();
    let size = response.body().size_hint().exact();
    let headers = response.headers_mut();
    filter::strip_response(headers);
    Change::apply(&delivery.response_headers, headers);
    match parcel.upgrade {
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
    keep_with_task(flow, delivery, task, headers);
    let compress = delivery.forward.compress
        && !response.body().is_end_stream()
        && filter::compresses(&flow.head.headers, status, size, response.headers_mut());
    let response = response.map(|body| {
        Payload::Task(Download {
            body,
            transfer: parcel.transfer.cloned(),
            idle,
            gzip: compress.then(|| Box::new(Gzip::default())),
        })
    });
    Ok((response, upgraded))
}

/// Sets the sticky cookie, if the route has session affinity.
fn keep_with_task(flow: &Flow, delivery: &Delivery, task: u64, headers: &mut http::HeaderMap) {
    let Some(cookie) = &delivery.pin else {
        return;
    };
    let known = pin(&flow.head.headers, &cookie.name) == Some(task);
    let begins = match &delivery.forward.balance {
        Balance::ApplicationCookie(name) => sets_cookie(headers, name),
        Balance::LeastRequests
        | Balance::RoundRobin
        | Balance::ClientAddress
        | Balance::RouterCookie(_) => true,
    };
    if begins && !known {
        headers.extend(pin_value(cookie, task).map(|value| (SET_COOKIE, value)));
    }
}
