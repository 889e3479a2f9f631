//! Renders the router's own error responses in a format that the client understands.

use crate::proxy::error::ProxyError;
use crate::proxy::request_context::RequestContext;
use crate::proxy::response_body::Payload;
use bytes::Bytes;
use http::request::Parts;
use http::{HeaderName, HeaderValue, Method, Response, StatusCode, header};
use weft_routes::normalize;

/// Value of `Retry-After`, in seconds, for a service that is not ready.
const RETRY_AFTER: u64 = 2;
const GRPC_STATUS: HeaderName = HeaderName::from_static("grpc-status");
const GRPC_MESSAGE: HeaderName = HeaderName::from_static("grpc-message");

/// The format of an error response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Format {
    Text,
    Html,
    Json,
    Grpc,
}

/// Builds the error response for a request.
pub(crate) fn page(error: &ProxyError, context: &RequestContext) -> Response<Payload> {
    let status = error.status();
    let host = normalize::host(context.host()).unwrap_or_default();
    let (headline, text) = error.describe(&host, context.service().unwrap_or("this address"));
    let id = context.request_id.to_str().unwrap_or_default();
    let form = form(&context.head);
    let (kind, body) = match form {
        Format::Text => (
            "text/plain; charset=utf-8",
            format!("{}: {headline}\n{text}\nrequest {id}\n", status.as_u16()),
        ),
        Format::Html => (
            "text/html; charset=utf-8",
            html(status, &escaped(&headline), &escaped(&text), &escaped(id)),
        ),
        Format::Json => ("application/problem+json", json(status, &headline, &text, id)),
        Format::Grpc => ("application/grpc", String::new()),
    };
    let mut response = text_response(status, &context.head, kind, body);
    let headers = response.headers_mut();
    match error {
        ProxyError::Unauthorized(challenge) => {
            headers.insert(header::WWW_AUTHENTICATE, challenge.clone());
        }
        ProxyError::RateLimited(seconds) => {
            headers.insert(header::RETRY_AFTER, HeaderValue::from(*seconds));
        }
        ProxyError::NoTask | ProxyError::Busy => {
            headers.insert(header::RETRY_AFTER, HeaderValue::from(RETRY_AFTER));
        }
        ProxyError::Method => {
            let allowed = "GET, HEAD, POST, PUT, PATCH, DELETE, OPTIONS";
            headers.insert(header::ALLOW, HeaderValue::from_static(allowed));
        }
        ProxyError::Malformed(_)
        | ProxyError::HeadersTooLarge
        | ProxyError::Misdirected
        | ProxyError::NoRoute
        | ProxyError::Denied(_)
        | ProxyError::Refused
        | ProxyError::Crowded
        | ProxyError::AuthFailed(_)
        | ProxyError::ResponseTooLarge
        | ProxyError::TooLarge
        | ProxyError::SlowClient
        | ProxyError::Expectation
        | ProxyError::Unreachable
        | ProxyError::TaskTls(_)
        | ProxyError::BadResponse
        | ProxyError::TimedOut => {}
    }
    if form == Format::Grpc {
        headers.insert(GRPC_STATUS, HeaderValue::from(grpc_status(status)));
        let message = format!("{headline}: {text}").replace('%', "%25");
        if let Ok(message) = HeaderValue::try_from(message) {
            headers.insert(GRPC_MESSAGE, message);
        }
        // gRPC reports errors in headers, and its clients ignore those unless the status is 200.
        *response.status_mut() = StatusCode::OK;
    }
    response
}

/// Builds a response with a text body.
pub(crate) fn text_response(
    status: StatusCode,
    head: &Parts,
    kind: &'static str,
    body: String,
) -> Response<Payload> {
    let length = HeaderValue::from(body.len());
    let body = if head.method == Method::HEAD { Bytes::new() } else { Bytes::from(body) };
    let mut response = Response::new(Payload::Text(body));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(kind));
    headers.insert(header::CONTENT_LENGTH, length);
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}

/// Negotiates the format: browsers accept HTML, API clients JSON, and curl anything.
fn form(head: &Parts) -> Format {
    let header = |name| head.headers.get(name).and_then(|value| value.to_str().ok());
    let kind = header(header::CONTENT_TYPE).unwrap_or_default();
    let accept = header(header::ACCEPT).unwrap_or_default();
    if kind.starts_with("application/grpc") {
        Format::Grpc
    } else if accept.contains("text/html") {
        Format::Html
    } else if accept.contains("json") {
        Format::Json
    } else {
        Format::Text
    }
}

/// Maps an HTTP status to a gRPC code (see gRPC's `doc/http-grpc-status-mapping.md`).
fn grpc_status(status: StatusCode) -> u32 {
    match status {
        StatusCode::BAD_REQUEST => 13,
        StatusCode::UNAUTHORIZED => 16,
        StatusCode::FORBIDDEN => 7,
        StatusCode::NOT_FOUND => 12,
        StatusCode::PAYLOAD_TOO_LARGE => 8,
        StatusCode::TOO_MANY_REQUESTS
        | StatusCode::BAD_GATEWAY
        | StatusCode::SERVICE_UNAVAILABLE
        | StatusCode::GATEWAY_TIMEOUT => 14,
        _ => 2,
    }
}

/// Renders a self-contained HTML page that follows the browser's color scheme.
fn html(status: StatusCode, headline: &str, text: &str, id: &str) -> String {
    let code = status.as_u16();
    format!(
        "<!doctype html>\n<html lang=\"en\">\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width\">\n<title>{headline}</title>\n\
         <style>:root{{color-scheme:light dark;font:1.1rem/1.5 system-ui,sans-serif}}\
         body{{max-width:34rem;margin:20vh auto;padding:0 1.5rem}}h1{{font-size:1.5rem}}\
         small{{opacity:.6}}</style>\n\
         <h1>{headline}</h1>\n<p>{text}</p>\n<small>{code} &middot; request {id}</small>\n</html>\n"
    )
}

/// Problem details (RFC 9457).
fn json(status: StatusCode, headline: &str, text: &str, id: &str) -> String {
    let code = status.as_u16();
    let [title, detail, id] = [headline, text, id].map(quoted);
    format!("{{\"status\":{code},\"title\":{title},\"detail\":{detail},\"request_id\":{id}}}\n")
}

fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
}

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('"', "&quot;")
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::Request;

    fn form_of(name: HeaderName, value: &str) -> Format {
        let request = Request::get("/").header(name, value);
        form(&request.body(()).unwrap().into_parts().0)
    }

    #[test]
    fn the_format_follows_the_request_headers() {
        let browser = "text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8";
        assert_eq!(form_of(header::ACCEPT, browser), Format::Html);
        assert_eq!(form_of(header::ACCEPT, "application/json"), Format::Json);
        assert_eq!(form_of(header::ACCEPT, "*/*"), Format::Text);
        let grpc = "application/grpc+proto";
        assert_eq!(form_of(header::CONTENT_TYPE, grpc), Format::Grpc);
    }

    #[test]
    fn client_input_is_escaped() {
        let page = html(StatusCode::NOT_FOUND, &escaped("<b>"), &escaped("a\"&"), "");
        assert!(page.contains("&lt;b>") && page.contains("a&quot;&amp;"));
        assert_eq!(quoted("a\"\\"), "\"a\\\"\\\\\"");
    }
}
