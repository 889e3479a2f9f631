//! Defines the errors that the router responds with itself.

use http::{HeaderValue, StatusCode};

/// Why a request got no response from a task.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ProxyError {
    /// The request is invalid, or two servers could interpret it differently.
    Malformed(&'static str),
    /// The method is not supported: `TRACE`, or `CONNECT` as sent to forward proxies.
    Method,
    /// The request has too many headers, or they are too large.
    HeadersTooLarge,
    /// The host differs from the connection's SNI.
    Misdirected,
    /// No route matches.
    NoRoute,
    /// The route denies the request.
    Denied(StatusCode),
    /// The route's labels cannot be honored.
    Refused,
    /// Authentication is required. Holds the value of `WWW-Authenticate`.
    Unauthorized(HeaderValue),
    /// The rate limit is exceeded. Holds the seconds until the client may retry.
    RateLimited(u64),
    /// Too many requests of the same source are in progress.
    Crowded,
    /// The authentication server gave no usable answer, for this reason.
    AuthFailed(&'static str),
    /// The task's response exceeds the route's limit.
    ResponseTooLarge,
    /// The request body exceeds the route's limit.
    TooLarge,
    /// The request body timed out.
    SlowClient,
    /// The client waits for a `100 Continue` that it cannot be sent.
    Expectation,
    /// Too many password checks are in progress.
    Busy,
    /// The service has no ready task.
    NoTask,
    /// No task was reachable, or the task closed the connection.
    Unreachable,
    /// The TLS handshake with the task failed, for this reason.
    TaskTls(&'static str),
    /// The task's response is not valid HTTP.
    BadResponse,
    /// The task did not respond in time.
    TimedOut,
}

impl ProxyError {
    /// Returns the response status.
    pub(crate) fn status(&self) -> StatusCode {
        match self {
            ProxyError::Malformed(_) => StatusCode::BAD_REQUEST,
            ProxyError::Method => StatusCode::METHOD_NOT_ALLOWED,
            ProxyError::HeadersTooLarge => StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE,
            ProxyError::Misdirected => StatusCode::MISDIRECTED_REQUEST,
            ProxyError::NoRoute => StatusCode::NOT_FOUND,
            ProxyError::Denied(status) => *status,
            ProxyError::Refused => StatusCode::SERVICE_UNAVAILABLE,
            ProxyError::Unauthorized(_) => StatusCode::UNAUTHORIZED,
            ProxyError::RateLimited(_) | ProxyError::Crowded => StatusCode::TOO_MANY_REQUESTS,
            // As in Traefik.
            ProxyError::AuthFailed(_) | ProxyError::ResponseTooLarge => {
                StatusCode::INTERNAL_SERVER_ERROR
            }
            ProxyError::TooLarge => StatusCode::PAYLOAD_TOO_LARGE,
            ProxyError::SlowClient => StatusCode::REQUEST_TIMEOUT,
            ProxyError::Expectation => StatusCode::EXPECTATION_FAILED,
            ProxyError::Busy | ProxyError::NoTask => StatusCode::SERVICE_UNAVAILABLE,
            ProxyError::Unreachable | ProxyError::BadResponse => StatusCode::BAD_GATEWAY,
            ProxyError::TaskTls(_) => StatusCode::BAD_GATEWAY,
            ProxyError::TimedOut => StatusCode::GATEWAY_TIMEOUT,
        }
    }

    /// Returns the name used in logs and metrics.
    pub(crate) fn name(&self) -> &'static str {
        match self {
            ProxyError::Malformed(_) => "malformed",
            ProxyError::Method => "method",
            ProxyError::HeadersTooLarge => "headers-too-large",
            ProxyError::Misdirected => "misdirected",
            ProxyError::NoRoute => "no-route",
            ProxyError::Denied(_) => "denied",
            ProxyError::Refused => "refused",
            ProxyError::Unauthorized(_) => "unauthorized",
            ProxyError::RateLimited(_) => "rate-limit",
            ProxyError::Crowded => "in-flight-limit",
            ProxyError::AuthFailed(_) => "forward-auth",
            ProxyError::ResponseTooLarge => "response-too-large",
            ProxyError::TooLarge => "too-large",
            ProxyError::SlowClient => "slow-client",
            ProxyError::Expectation => "expectation",
            ProxyError::Busy => "busy",
            ProxyError::NoTask => "no-task",
            ProxyError::Unreachable => "unreachable",
            ProxyError::TaskTls(_) => "task-tls",
            ProxyError::BadResponse => "bad-answer",
            ProxyError::TimedOut => "timeout",
        }
    }

    /// Returns the title and detail of the error page. Reveals nothing about the cluster except the
    /// service's name.
    pub(crate) fn describe(&self, host: &str, service: &str) -> (String, String) {
        let (headline, text) = match self {
            ProxyError::Malformed(why) => ("Bad request", String::from(*why)),
            ProxyError::Method => (
                "Method not allowed",
                String::from("The router only forwards requests to its own services."),
            ),
            ProxyError::HeadersTooLarge => (
                "The request headers are too large",
                String::from("The limit is 64 KiB in 1,000 lines. Deleting cookies may help."),
            ),
            ProxyError::Misdirected => (
                "Misdirected request",
                format!("This connection was not opened for {host}. Reconnect and try again."),
            ),
            ProxyError::NoRoute => (
                "Nothing is served here",
                format!("No service has a route for this address at {host}."),
            ),
            ProxyError::Denied(_) => {
                ("Request denied", format!("The service {service} does not allow this request."))
            }
            ProxyError::Refused => (
                "The route is not in service",
                format!("The route of {service} for this address cannot be served as configured."),
            ),
            ProxyError::Unauthorized(_) => (
                "Please sign in",
                format!("The service {service} requires a user name and password."),
            ),
            ProxyError::RateLimited(seconds) => (
                "Too many requests",
                format!("The service {service} will accept your next request in {seconds} s."),
            ),
            ProxyError::Crowded => (
                "Too many requests",
                format!("The service {service} accepts no more requests at the same time."),
            ),
            ProxyError::AuthFailed(why) => (
                "The request could not be authenticated",
                format!("The authentication server of {service} {why}."),
            ),
            ProxyError::ResponseTooLarge => (
                "The response is too large",
                format!("The response exceeds the size limit of the service {service}."),
            ),
            ProxyError::TooLarge => (
                "The request is too large",
                format!("The request body exceeds the size limit of the service {service}."),
            ),
            ProxyError::SlowClient => (
                "The request timed out",
                String::from("The request body did not arrive in time. Send it again."),
            ),
            ProxyError::Expectation => (
                "100 Continue is not available over HTTP/2",
                String::from("Send the request without the Expect header, or use HTTP/1.1."),
            ),
            ProxyError::Busy => {
                ("Too many sign-in attempts right now", String::from("Try again in a moment."))
            }
            ProxyError::NoTask => (
                "The service is not ready",
                format!(
                    "No task of {service} is accepting requests right now. Try again in a moment."
                ),
            ),
            ProxyError::Unreachable => (
                "The service is not responding",
                format!("No task of {service} could be reached, or the connection was lost."),
            ),
            ProxyError::TaskTls(why) => (
                "No secure connection to the service",
                format!("HTTPS to the tasks of {service} fails: {why}."),
            ),
            ProxyError::BadResponse => (
                "The service sent an invalid response",
                format!("What {service} sent is not valid HTTP. Check that its port is correct."),
            ),
            ProxyError::TimedOut => {
                ("The service took too long", format!("{service} did not respond in time."))
            }
        };
        (String::from(headline), text)
    }
}
