//! Answers requests: lets a task do it, or does it itself.

use crate::balance::{pin, pin_value, sets_cookie};
use crate::filter;
use crate::filter::{Change, Gzip, Refusal};
use crate::proxy::answer::{Answer, Download, Payload};
use crate::proxy::client::Client;
use crate::proxy::deliver::deliver;
use crate::proxy::flow::{Flow, REQUEST_ID};
use crate::proxy::member::{Delivery, Member, Plan};
use crate::proxy::outgoing::{Parcel, Upgrade};
use crate::proxy::page::{page, text_response};
use crate::proxy::problem::Problem;
use crate::proxy::retry::Tried;
use crate::proxy::tunnel::tunnel;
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

/// Where a certificate authority looks for proofs.
const CHALLENGES: &str = "/.well-known/acme-challenge/";

/// Answers a request. What can be done at once is, so that the future is small: it is moved several times.
pub(crate) fn handle(
    client: Rc<Client>,
    request: Request<Incoming>,
) -> impl Future<Output = Result<Response<Answer>, Infallible>> {
    let (head, body) = request.into_parts();
    // Who waits to be asked for a body sends none after an answer.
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

/// Completes an answer, and lets the request be followed to its end.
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

/// Both ends of a connection that is no HTTP any more.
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
            // The task may be about to end.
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

/// Answers a certificate authority that asks whether a host name leads here (RFC 8555, 8.3). That comes
/// before all routes, which may redirect, or ask for a password.
fn proof(flow: &Flow) -> Option<Response<Payload>> {
    let token = flow.head.uri.path().strip_prefix(CHALLENGES)?;
    let routes = flow.client.worker.routes();
    let answer = routes.settings().challenges.iter().find(|challenge| challenge.token == token)?;
    let (kind, answer) = ("application/octet-stream", answer.answer.clone());
    Some(text_response(StatusCode::OK, &flow.head, kind, answer))
}

/// Answers where no task has to be asked.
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
        .map_err(|_| Problem::Malformed("The new address cannot be written."))?;
    response.headers_mut().insert(LOCATION, location);
    Ok(Some(response))
}

/// Lets a request through if the route's limits and users allow it.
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
        // Boxed, since each request would carry the size of what few do.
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

/// Passes a task's answer on to the client. `task` stands for the task.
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
        // Nobody has asked for it.
        (true, Upgrade::None) => return Err(Problem::BadAnswer),
        // Any success would make a tunnel of the stream.
        (false, Upgrade::Stream) if response.status().is_success() => {
            return Err(Problem::BadAnswer);
        }
        (false, _) => None,
        (true, _) => {
            let client = flow.head.extensions.remove::<OnUpgrade>().ok_or(Problem::BadAnswer)?;
            let task = hyper::upgrade::on(&mut response);
            // Nobody waits for its end when the task has to go.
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

/// Names the task in a cookie, if the route wants its clients to stay.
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
