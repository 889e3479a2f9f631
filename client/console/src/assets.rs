//! Serves the page's static files, which are embedded in the binary.

use axum::Router;
use axum::http::header::CONTENT_TYPE;
use axum::routing::get;

const HTML: &str = "text/html; charset=utf-8";
const STYLE: &str = "text/css; charset=utf-8";
const SCRIPT: &str = "text/javascript; charset=utf-8";
const SVG: &str = "image/svg+xml";

/// Path, content type and content.
pub(crate) type File = (&'static str, &'static str, &'static str);

macro_rules! file {
    ($path:literal, $kind:ident) => {
        (concat!("/", $path), $kind, include_str!(concat!("../page/", $path)))
    };
}

pub(crate) const PAGE: &str = include_str!("../page/index.html");

/// All files. They need no session: cluster data comes only from the API.
pub(crate) const FILES: &[File] = &[
    ("/", HTML, PAGE),
    file!("console.css", STYLE),
    file!("layout.css", STYLE),
    file!("charts.css", STYLE),
    file!("shell.css", STYLE),
    file!("icon.svg", SVG),
    file!("main.js", SCRIPT),
    file!("dom.js", SCRIPT),
    file!("store.js", SCRIPT),
    file!("format.js", SCRIPT),
    file!("parameters.js", SCRIPT),
    file!("controls.js", SCRIPT),
    file!("tables.js", SCRIPT),
    file!("missing.js", SCRIPT),
    file!("log-controls.js", SCRIPT),
    file!("components.js", SCRIPT),
    file!("overview.js", SCRIPT),
    file!("services.js", SCRIPT),
    file!("tasks.js", SCRIPT),
    file!("nodes.js", SCRIPT),
    file!("networks.js", SCRIPT),
    file!("history.js", SCRIPT),
    file!("logs.js", SCRIPT),
    file!("actions.js", SCRIPT),
    file!("ansi.js", SCRIPT),
    file!("remote.js", SCRIPT),
    file!("stacks.js", SCRIPT),
    file!("response-times.js", SCRIPT),
    file!("routes.js", SCRIPT),
    file!("volumes.js", SCRIPT),
    file!("volume-sizes.js", SCRIPT),
    file!("images.js", SCRIPT),
    file!("secrets.js", SCRIPT),
    file!("stats.js", SCRIPT),
    file!("plot.js", SCRIPT),
    file!("shell.js", SCRIPT),
    file!("keys.js", SCRIPT),
    file!("sign-in.js", SCRIPT),
    file!("stream.js", SCRIPT),
    file!("navigation.js", SCRIPT),
    file!("search.js", SCRIPT),
    file!("icons.js", SCRIPT),
    file!("problems.js", SCRIPT),
    file!("timeline.js", SCRIPT),
    file!("dialog.js", SCRIPT),
    file!("fields.js", SCRIPT),
    file!("repairs.js", SCRIPT),
    file!("stack-map.js", SCRIPT),
    file!("releases.js", SCRIPT),
    file!("spec.js", SCRIPT),
    file!("log-lines.js", SCRIPT),
    file!("log-json.js", SCRIPT),
];

pub(crate) fn routes<S: Clone + Send + Sync + 'static>() -> Router<S> {
    FILES.iter().fold(Router::new(), |router, (path, kind, text)| {
        router.route(path, get(async || ([(CONTENT_TYPE, *kind)], *text)))
    })
}
