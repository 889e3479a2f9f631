//! Holds the files of the page, which are part of the program.

use axum::Router;
use axum::http::header::CONTENT_TYPE;
use axum::routing::get;

const HTML: &str = "text/html; charset=utf-8";
const STYLE: &str = "text/css; charset=utf-8";
const SCRIPT: &str = "text/javascript; charset=utf-8";
const PICTURE: &str = "image/svg+xml";

/// A path, its type, and the text.
pub(crate) type File = (&'static str, &'static str, &'static str);

macro_rules! file {
    ($path:literal, $kind:ident) => {
        (concat!("/", $path), $kind, include_str!(concat!("../page/", $path)))
    };
}

/// All files. Nothing in them is secret: what the page shows comes from the API.
pub(crate) const FILES: &[File] = &[
    ("/", HTML, include_str!("../page/index.html")),
    file!("console.css", STYLE),
    file!("icon.svg", PICTURE),
    file!("main.js", SCRIPT),
    file!("dom.js", SCRIPT),
    file!("store.js", SCRIPT),
    file!("words.js", SCRIPT),
    file!("parts.js", SCRIPT),
    file!("overview.js", SCRIPT),
    file!("services.js", SCRIPT),
    file!("tasks.js", SCRIPT),
    file!("nodes.js", SCRIPT),
    file!("networks.js", SCRIPT),
    file!("history.js", SCRIPT),
    file!("logs.js", SCRIPT),
    file!("actions.js", SCRIPT),
];

/// Serves them.
pub(crate) fn routes<S: Clone + Send + Sync + 'static>() -> Router<S> {
    FILES.iter().fold(Router::new(), |router, (path, kind, text)| {
        router.route(path, get(async || ([(CONTENT_TYPE, *kind)], *text)))
    })
}
