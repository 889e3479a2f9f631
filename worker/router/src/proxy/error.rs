//! Defines the errors that the router responds with itself.

use http::{HeaderValue, StatusCode};

/// Why a request got no response from a task.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Problem {
    /// The request is invalid, or two servers could interpret it differently.
    Malformed(&'static str),
    /// The method is not supported: `TRACE`, or `CONNECT` as sent to forward proxies.
    Method,
    /// The host differs from the connection's SNI.
    Misdirected,
    /// No route matches.
    NoRoute,
    /// The route denies the request.
    Denied(StatusCode),
    /// Authentication is required. Holds the value of `WWW-Authenticate`.
    Unauthorized(HeaderValue),
    /// The rate limit is exceeded. Holds the seconds until the client may retry.
    TooMany(u64),
    /// The request body exceeds the route's limit.
    TooLarge,
    /// The request body timed out.
    SlowClient,
    /// Too many password checks are in progress.
    Busy,
    /// The service has no ready task.
    NoTask,
    /// No task was reachable, or the task closed the connection.
    Unreachable,
    /// The task's response is not valid HTTP.
    BadAnswer,
    /// The task did not respond in time.
    TimedOut,
}

impl Problem {
    /// Returns the response status.
    pub(crate) fn status(&self) -> StatusCode {
        match self {
            Problem::Malformed(_) => StatusCode::BAD_REQUEST,
            Problem::Method => StatusCode::METHOD_NOT_ALLOWED,
            Problem::Misdirected => StatusCode::MISDIRECTED_REQUEST,
            Problem::NoRoute => StatusCode::NOT_FOUND,
            Problem::Denied(status) => *status,
            Problem::Unauthorized(_) => StatusCode::UNAUTHORIZED,
            Problem::TooMany(_) => StatusCode::TOO_MANY_REQUESTS,
            Problem::TooLarge => StatusCode::PAYLOAD_TOO_LARGE,
            Problem::SlowClient => StatusCode::REQUEST_TIMEOUT,
            Problem::Busy | Problem::NoTask => StatusCode::SERVICE_UNAVAILABLE,
            Problem::Unreachable | Problem::BadAnswer => StatusCode::BAD_GATEWAY,
            Problem::TimedOut => StatusCode::GATEWAY_TIMEOUT,
        }
    }

    /// Returns the name used in logs and metrics.
    pub(crate) fn name(&self) -> &'static str {
        match self {
            Problem::Malformed(_) => "malformed",
            Problem::Method => "method",
            Problem::Misdirected => "misdirected",
            Problem::NoRoute => "no-route",
            Problem::Denied(_) => "denied",
            Problem::Unauthorized(_) => "unauthorized",
            Problem::TooMany(_) => "rate-limit",
            Problem::TooLarge => "too-large",
            Problem::SlowClient => "slow-client",
            Problem::Busy => "busy",
            Problem::NoTask => "no-task",
            Problem::Unreachable => "unreachable",
            Problem::BadAnswer => "bad-answer",
            Problem::TimedOut => "timeout",
        }
    }

    /// Returns the title and detail of the error page. Reveals nothing about the cluster except the
    /// service's name.
    pub(crate) fn say(&self, host: &str, service: &str) -> (String, String) {
        let (headline, text) = match self {
            Problem::Malformed(why) => ("Bad request", String::from(*why)),
            Problem::Method => (
                "Method not allowed",
                String::from("The router only forwards requests to its own services."),
            ),
            Problem::Misdirected => (
                "Misdirected request",
                format!("This connection was not opened for {host}. Reconnect and try again."),
            ),
            Problem::NoRoute => (
                "Nothing is served here",
                format!("No service has a route for this address at {host}."),
            ),
            Problem::Denied(_) => {
                ("Request denied", format!("The service {service} does not allow this request."))
            }
            Problem::Unauthorized(_) => (
                "Please sign in",
                format!("The service {service} requires a user name and password."),
            ),
            Problem::TooMany(seconds) => (
                "Too many requests",
                format!("The service {service} will accept your next request in {seconds} s."),
            ),
            Problem::TooLarge => (
                "The request is too large",
                format!("The request body exceeds the size limit of the service {service}."),
            ),
            Problem::SlowClient => (
                "The request timed out",
                String::from("The request body did not arrive in time. Send it again."),
            ),
            Problem::Busy => {
                ("Too many sign-in attempts right now", String::from("Try again in a moment."))
            }
            Problem::NoTask => (
                "The service is not ready",
                format!(
                    "No task of {service} is accepting requests right now. Try again in a moment."
                ),
            ),
            Problem::Unreachable => (
                "The service is not responding",
                format!("No task of {service} could be reached, or the connection was lost."),
            ),
            Problem::BadAnswer => (
                "The service sent an invalid response",
                format!("What {service} sent is not valid HTTP. Check that its port is correct."),
            ),
            Problem::TimedOut => {
                ("The service took too long", format!("{service} did not respond in time."))
            }
        };
        (String::from(headline), text)
    }
}
