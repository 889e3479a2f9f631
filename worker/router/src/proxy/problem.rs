//! Names the reasons why the router answers a request itself.

use http::{HeaderValue, StatusCode};

/// Why a task does not answer a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Problem {
    /// Two servers could read the request in two ways.
    Malformed(&'static str),
    /// A method for proxies of another kind.
    Method,
    /// The connection was made for another host name.
    Misdirected,
    /// No route takes it.
    NoRoute,
    /// The route refuses it.
    Denied(StatusCode),
    /// It needs a name and a password: the value of `WWW-Authenticate`.
    Unauthorized(HeaderValue),
    /// The client asks too often; seconds until it may ask again.
    TooMany(u64),
    /// Its body is larger than the route allows.
    TooLarge,
    /// Its body does not arrive.
    SlowClient,
    /// Too many passwords are being checked.
    Busy,
    /// The service has no task that takes requests.
    NoTask,
    /// No task could be reached, or it broke off.
    Unreachable,
    /// A task answered with something that is not HTTP.
    BadAnswer,
    /// A task did not answer in time.
    TimedOut,
}

impl Problem {
    /// Status of the answer.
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

    /// Its name in logs and metrics.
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

    /// Says it to a visitor: a headline and a sentence. Nothing of the cluster's inside but the service's
    /// name.
    pub(crate) fn say(&self, host: &str, service: &str) -> (String, String) {
        let (headline, text) = match self {
            Problem::Malformed(why) => ("The request cannot be served", String::from(*why)),
            Problem::Method => (
                "This method is not served",
                String::from("The router passes requests on to its services only."),
            ),
            Problem::Misdirected => (
                "The request came by the wrong connection",
                format!("This connection was not made for {host}. Connect again."),
            ),
            Problem::NoRoute => (
                "Nothing is served here",
                format!("No service has a route for this address at {host}."),
            ),
            Problem::Denied(_) => {
                ("The request is refused", format!("The service {service} does not take it."))
            }
            Problem::Unauthorized(_) => {
                ("Please sign in", format!("The service {service} needs a name and a password."))
            }
            Problem::TooMany(seconds) => (
                "Too many requests",
                format!("The service {service} takes your next one in {seconds} s."),
            ),
            Problem::TooLarge => (
                "The request is too large",
                format!("The service {service} takes no body of this size."),
            ),
            Problem::SlowClient => (
                "The request did not arrive in time",
                String::from("Its body stopped on the way. Send it again."),
            ),
            Problem::Busy => {
                ("Too many people sign in right now", String::from("Try again in a moment."))
            }
            Problem::NoTask => (
                "The service is not ready",
                format!("No task of {service} takes requests right now. Try again in a moment."),
            ),
            Problem::Unreachable => (
                "The service does not answer",
                format!("No task of {service} could be reached, or the connection broke off."),
            ),
            Problem::BadAnswer => (
                "The service answered wrongly",
                format!("What {service} sent is not valid HTTP. Is its port the right one?"),
            ),
            Problem::TimedOut => {
                ("The service took too long", format!("{service} did not answer in time."))
            }
        };
        (String::from(headline), text)
    }
}
