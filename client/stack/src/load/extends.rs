//! Resolves `extends` in services.

use crate::field::{Field, nearest};
use crate::load::{Context, Loader};
use crate::merge::merge_service;
use crate::yaml::{Content, Node};
use std::path::{Path, PathBuf};
use std::rc::Rc;

/// Maximum length of an `extends` chain; real files have two or three levels.
const MAX_DEPTH: usize = 64;

/// A service that another one extends.
struct Base<'a> {
    name: &'a str,
    /// The file that defines it; `None` for the same file.
    file: Option<Field<'a>>,
}

/// Merges every service of a file into the one that it extends.
pub(super) fn apply(
    loader: &mut Loader<'_>,
    tree: &mut Node,
    dir: &Path,
    context: &mut Context<'_>,
) {
    let services = tree.get("services").map(Node::entries).unwrap_or_default();
    let extending: Vec<String> = services
        .iter()
        .filter(|entry| entry.value.get("extends").is_some())
        .map(|entry| entry.key.clone())
        .collect();
    let mut whole = Vec::new();
    for name in extending {
        let service = service(loader, tree, &name, dir, context, &mut Vec::new());
        whole.push((name, service));
    }
    let Some(services) = tree.get_mut("services") else {
        return;
    };
    for (name, service) in whole {
        if let (Some(place), Some(service)) = (services.get_mut(&name), service) {
            *place = service;
        }
    }
}

/// Returns service `name` merged with everything that it extends; `None` on error.
fn service(
    loader: &mut Loader<'_>,
    tree: &Node,
    name: &str,
    dir: &Path,
    context: &mut Context<'_>,
    chain: &mut Vec<String>,
) -> Option<Node> {
    let mut own = tree.get("services")?.get(name)?.clone();
    let Some(extends) = own.remove("extends") else {
        return Some(own);
    };
    let report = loader.report;
    let link = format!("{name} in {}", own.place.file);
    if chain.contains(&link) || chain.len() > MAX_DEPTH {
        chain.push(link);
        let chain = chain.join(", which extends ");
        let text = format!("services cannot extend each other in a cycle: {chain}; remove one");
        report.reject(&extends.place, text);
        return None;
    }
    chain.push(link);
    let field = Field::new("extends", &extends, report);
    let base = base(field)?;
    let (other, inner): (Option<Rc<Node>>, PathBuf) = match base.file {
        Some(file) => {
            let path = PathBuf::from(loader.roots(dir).absolute(file.text()?));
            let inner = path.parent().unwrap_or(Path::new("/")).to_owned();
            (Some(other(loader, &path, file, context)?), inner)
        }
        None => (None, dir.to_owned()),
    };
    let from = other.as_deref().unwrap_or(tree);
    let services = from.get("services").map(Node::entries).unwrap_or_default();
    if services.iter().all(|entry| entry.key != base.name) {
        let names = services.iter().map(|entry| entry.key.as_str());
        let remedy = match nearest(base.name, names.filter(|other| *other != name)) {
            Some(near) => format!("did you mean {near}?"),
            None if base.file.is_none() => {
                "add file: PATH if it is defined in another file".to_owned()
            }
            None => "specify a service from that file".to_owned(),
        };
        let (base, file) = (base.name, &from.place.file);
        field.reject(format!("there is no service {base} in {file}: {remedy}"));
        return None;
    }
    let base = service(loader, from, base.name, &inner, context, chain)?;
    let place = own.place.clone();
    Some(Node { place, ..merge_service(name, base, own, report) })
}

fn base(field: Field<'_>) -> Option<Base<'_>> {
    if matches!(field.node.content, Content::Text { .. }) {
        let name = field.text()?;
        return Some(Base { name, file: None });
    }
    let mut fields = field.fields();
    let (name, file) = (fields.get("service"), fields.get("file"));
    fields.finish();
    if name.is_none() {
        field.reject("extends names no service: add service: NAME");
    }
    let name = name?.text()?;
    Some(Base { name, file })
}

/// Parses a file that `extends` refers to, and caches the result.
fn other(
    loader: &mut Loader<'_>,
    path: &Path,
    file: Field<'_>,
    context: &mut Context<'_>,
) -> Option<Rc<Node>> {
    if let Some(known) = context.bases.get(path) {
        return known.clone();
    }
    let dir = path.parent().unwrap_or(Path::new("/"));
    let source = loader.read(path, file.node);
    let tree = source.and_then(|source| loader.parse(&source, dir, context)).map(Rc::new);
    context.bases.insert(path.to_owned(), tree.clone());
    tree
}
