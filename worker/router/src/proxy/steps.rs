//! Takes a request through the steps of its route, in order.

use crate::balance::hash;
use crate::filter;
use crate::filter::{AuthError, HeaderOp, Users};
use crate::proxy::error::ProxyError;
use crate::proxy::error_page::text_response;
use crate::proxy::forward_auth::Authenticator;
use crate::proxy::request_context::RequestContext;
use crate::proxy::request_state::{Passage, ResponseChange};
use crate::proxy::response_body::Payload;
use crate::proxy::route_backend::Upstream;
use crate::proxy::validation::is_websocket;
use bytes::Bytes;
use http::header::{AUTHORIZATION, HOST, LOCATION, ORIGIN, PROXY_AUTHORIZATION};
use http::{HeaderMap, HeaderName, HeaderValue, Method, Response, StatusCode};
use std::net::{IpAddr, Ipv4Addr};
use std::rc::Rc;
use weft_routes::{
    AllowList, BasicAuth, ClientAddress, Compression, Cors, PathChange, RateLimit, Scheme, Source,
    Step, UrlChange, UrlRedirect, normalize,
};

/// The response, if a step answers the request instead of passing it on.
pub(crate) type Verdict = Result<Option<Response<Payload>>, ProxyError>;

/// The steps of a route.
#[derive(Debug)]
pub(crate) struct Steps(Vec<Prepared>);

/// A [`Step`] with what it needs for each request.
#[derive(Debug)]
enum Prepared {
    Path(PathChange),
    Headers { request: Vec<HeaderOp>, response: Rc<[HeaderOp]> },
    Cors(Rc<Cors>),
    Redirect(UrlRedirect),
    AllowClients(AllowList),
    AllowHosts { hosts: Vec<String>, headers: Vec<HeaderName> },
    BasicAuth(Users, BasicAuth),
    ForwardAuth(Box<Authenticator>),
    RateLimit(RateLimit, Source),
    InFlightLimit(u32, Source),
    MaxResponseBody(u64),
    Compress(Rc<Compression>),
    Deny(StatusCode),
}

impl Steps {
    pub(crate) fn new(steps: &[Step]) -> Self {
        Self(steps.iter().cloned().map(Prepared::new).collect())
    }

    /// Runs the steps, and leaves their changes in `context`. `path` replaces the request's.
    pub(crate) async fn run(
        &self,
        context: &mut RequestContext,
        upstream: &Upstream,
        path: Option<&str>,
    ) -> Verdict {
        let mut passage = Box::new(Passage::new(context, path)?);
        let mut verdict = Ok(None);
        for (number, step) in self.0.iter().enumerate() {
            verdict = step.run(context, &mut passage, (upstream.key, number)).await;
            if !matches!(verdict, Ok(None)) {
                break;
            }
        }
        passage.headers.remove(PROXY_AUTHORIZATION);
        if let Some(host) = &upstream.host {
            passage.headers.insert(HOST, host.clone());
        }
        HeaderOp::apply_to_request(&upstream.request_headers, &mut passage.headers);
        context.passage = Some(passage);
        verdict
    }
}

/// The key of a route, and the number of one of its steps.
type StepId = (u64, usize);

impl Prepared {
    fn new(step: Step) -> Self {
        match step {
            Step::Path(change) => Self::Path(change),
            Step::Headers { request, response } => Self::Headers {
                request: HeaderOp::read(&request),
                response: HeaderOp::read(&response).into(),
            },
            Step::Cors(cors) => Self::Cors(cors.into()),
            Step::Redirect(redirect) => Self::Redirect(redirect),
            Step::AllowClients(list) => Self::AllowClients(list),
            Step::AllowHosts { hosts, headers } => Self::AllowHosts { hosts, headers },
            Step::BasicAuth(auth) => Self::BasicAuth(Users::new(&auth.users, None), auth),
            Step::ForwardAuth(auth) => Self::ForwardAuth(Box::new(Authenticator::new(*auth))),
            Step::RateLimit(limit, source) => Self::RateLimit(limit, source),
            Step::InFlightLimit(limit, source) => Self::InFlightLimit(limit, source),
            Step::MaxResponseBody(size) => Self::MaxResponseBody(size),
            Step::Compress(compression) => Self::Compress(compression.into()),
            Step::Deny(status) => Self::Deny(status),
        }
    }

    async fn run(&self, context: &RequestContext, passage: &mut Passage, id: StepId) -> Verdict {
        let clients = &context.client.worker.clients;
        match self {
            Self::Path(change) => passage.change_path(change)?,
            Self::Headers { request, response } => {
                HeaderOp::apply_to_request(request, &mut passage.headers);
                passage.response.push(ResponseChange::Headers(response.clone()));
            }
            Self::Cors(cors) => return Ok(cross_origin(cors, context, passage)),
            Self::Redirect(redirect) => return redirect_url(redirect, context, passage),
            Self::AllowClients(AllowList { networks, address, status }) => {
                let allowed = |addr: IpAddr| networks.iter().any(|net| net.contains(&addr));
                if !client(address, context).is_some_and(allowed) {
                    return Err(ProxyError::Denied(*status));
                }
            }
            Self::AllowHosts { hosts, headers } => {
                let names = headers.iter().chain([&HOST]);
                let host = names.filter_map(|name| passage.headers.get(name)?.to_str().ok()).next();
                if !host.is_some_and(|host| hosts.iter().any(|one| one.eq_ignore_ascii_case(host)))
                {
                    // As in Traefik.
                    return Err(ProxyError::Denied(StatusCode::INTERNAL_SERVER_ERROR));
                }
            }
            Self::BasicAuth(users, settings) => {
                let user = authenticate(context, users, id.0, &passage.headers).await?;
                if let Some(name) = &settings.user_header {
                    filter::remove_header(&mut passage.headers, name);
                    passage.headers.extend(user.parse().ok().map(|user| (name.clone(), user)));
                }
                if settings.remove_header {
                    passage.headers.remove(AUTHORIZATION);
                }
            }
            Self::ForwardAuth(authenticator) => return authenticator.run(context, passage).await,
            Self::RateLimit(limit, source) => {
                let (key, addr) = counted_as(id, source, context, passage);
                clients.rate_limiter.admit(key, addr, limit).map_err(ProxyError::RateLimited)?;
            }
            Self::InFlightLimit(limit, source) => {
                let (key, addr) = counted_as(id, source, context, passage);
                let key = key ^ hash(addr.to_string().as_bytes());
                passage
                    .in_flight
                    .push(clients.in_flight.admit(key, *limit).ok_or(ProxyError::Crowded)?);
            }
            Self::MaxResponseBody(size) => passage.max_response = passage.max_response.min(*size),
            Self::Compress(compression) => passage.compression = Some(compression.clone()),
            Self::Deny(status) => return Err(ProxyError::Denied(*status)),
        }
        Ok(None)
    }
}

/// Checks the password in `headers`, and returns the user's name. `route` is the route's key.
pub(crate) async fn authenticate(
    context: &RequestContext,
    users: &Users,
    route: u64,
    headers: &HeaderMap,
) -> Result<String, ProxyError> {
    let passwords = &context.client.worker.clients.passwords;
    users.admit(route, headers, passwords).await.map_err(|refusal| match refusal {
        AuthError::Unknown => ProxyError::Unauthorized(users.challenge.clone()),
        AuthError::Busy => ProxyError::Busy,
    })
}

/// Builds a response that redirects.
pub(crate) fn redirect_response(
    context: &RequestContext,
    status: StatusCode,
    location: &[u8],
) -> Result<Response<Payload>, ProxyError> {
    let body = format!("{}\n", String::from_utf8_lossy(location));
    let mut response = text_response(status, &context.head, "text/plain; charset=utf-8", body);
    let location = HeaderValue::from_bytes(location)
        .map_err(|_| ProxyError::Malformed("The redirect location is invalid."))?;
    response.headers_mut().insert(LOCATION, location);
    Ok(response)
}

/// Returns the method of a request as a task sees it.
pub(crate) fn method(context: &RequestContext) -> &Method {
    if is_websocket(&context.head) { &Method::GET } else { &context.head.method }
}

fn cross_origin(
    cors: &Rc<Cors>,
    context: &RequestContext,
    passage: &mut Passage,
) -> Option<Response<Payload>> {
    let Some(headers) = filter::preflight(cors, method(context), &passage.headers) else {
        let origin = passage.headers.get(ORIGIN).cloned();
        passage.response.push(ResponseChange::Cors(cors.clone(), origin));
        return None;
    };
    let mut response = Response::new(Payload::Text(Bytes::new()));
    *response.headers_mut() = headers;
    Some(response)
}

/// Goes by the scheme that a trusted proxy reports. Otherwise a redirect to HTTPS would loop behind
/// a proxy that ends TLS.
fn redirect_url(redirect: &UrlRedirect, context: &RequestContext, passage: &Passage) -> Verdict {
    let (host, target) = (passage.host(), passage.target(context));
    let port = if context.client.tls() { Scheme::Https } else { Scheme::Http };
    // As in Traefik, only `redirectscheme` believes an `X-Forwarded-Proto` that a step has set.
    let scheme = match redirect.change {
        UrlChange::Scheme(..) | UrlChange::Secure => passage.scheme(context),
        UrlChange::Substitute(_) => context.origin.scheme,
    };
    let url = filter::changed_url(&redirect.change, scheme, port, host, &target)
        .map_err(|_| ProxyError::Malformed("The redirect location is too long."))?;
    let status = if method(context) == Method::GET { redirect.get_status } else { redirect.status };
    url.map(|url| redirect_response(context, status, &url)).transpose()
}

fn client(place: &ClientAddress, context: &RequestContext) -> Option<IpAddr> {
    let trusted = context.origin.trusted.then_some(&context.head.headers);
    filter::client_address(place, context.client.addr, context.origin.client, trusted)
}

/// Returns the key and address that a request counts against. Requests that lack their source share
/// one limit.
fn counted_as(
    (route, number): StepId,
    source: &Source,
    context: &RequestContext,
    passage: &Passage,
) -> (u64, IpAddr) {
    let (text, addr) = match source {
        Source::Client(place) => (0, client(place, context)),
        Source::Header(name) => (passage.headers.get(name).map_or(0, |v| hash(v.as_bytes())), None),
        Source::Host => {
            (hash(normalize::host(passage.host()).unwrap_or_default().as_bytes()), None)
        }
    };
    let key = hash([route, number as u64, text].map(u64::to_be_bytes).as_flattened());
    (key, addr.unwrap_or(Ipv4Addr::UNSPECIFIED.into()))
}
