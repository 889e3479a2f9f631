//! Resolves `extends` in services.

use crate::field::{Field, nearest};
use crate::limits::{MAX_DEPTH, Size};
use crate::load::{Context, Loader};
use crate::merge::merge_declaration;
use crate::yaml::{Content, Node};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;

/// The services of a file, by name.
pub(super) struct Services {
    file: Arc<str>,
    named: BTreeMap<String, Node>,
}

impl Services {
    fn of(tree: &Node) -> Services {
        let entries = tree.get("services").map(Node::entries).unwrap_or_default();
        let named = entries.iter().map(|entry| (entry.key.clone(), entry.value.clone())).collect();
        Services { file: tree.place.file.clone(), named }
    }
}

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
    let extends = |service: &Node| service.get("extends").is_some();
    let entries = tree.get("services").map(Node::entries).unwrap_or_default();
    if !entries.iter().any(|entry| extends(&entry.value)) {
        return;
    }
    let services = Services::of(tree);
    let Some(Node { content: Content::Map(entries), .. }) = tree.get_mut("services") else {
        return;
    };
    for entry in entries.iter_mut().filter(|entry| extends(&entry.value)) {
        if let Some(whole) = service(loader, &services, &entry.key, dir, context, &mut Vec::new()) {
            entry.value = whole;
        }
    }
}

/// Returns service `name` merged with everything that it extends; `None` on error.
fn service(
    loader: &mut Loader<'_>,
    services: &Services,
    name: &str,
    dir: &Path,
    context: &mut Context<'_>,
    chain: &mut Vec<String>,
) -> Option<Node> {
    let report = loader.report;
    let own = services.named.get(name)?;
    // Measuring takes time too, so it is skipped once the budget is spent.
    let affordable =
        report.afford(&own.place, Size::default()) && report.afford(&own.place, own.size());
    let mut own = affordable.then(|| own.clone())?;
    let Some(extends) = own.remove("extends") else {
        return Some(own);
    };
    if chain.len() >= MAX_DEPTH {
        let text = format!(
            "services extend each other too deeply (limit {MAX_DEPTH} levels): shorten the chain"
        );
        report.reject(&extends.place, text);
        return None;
    }
    let link = format!("{name} in {}", own.place.file);
    if chain.contains(&link) {
        chain.push(link);
        let chain = chain.join(", which extends ");
        let text = format!("services cannot extend each other in a cycle: {chain}; remove one");
        report.reject(&extends.place, text);
        return None;
    }
    chain.push(link);
    let field = Field::new("extends", &extends, report);
    let base = base(field)?;
    let (other, inner): (Option<Rc<Services>>, PathBuf) = match base.file {
        Some(file) => {
            let path = PathBuf::from(loader.roots(dir).absolute(file.text()?));
            let inner = path.parent().unwrap_or(Path::new("/")).to_owned();
            (Some(other(loader, &path, file, context)?), inner)
        }
        None => (None, dir.to_owned()),
    };
    let from = other.as_deref().unwrap_or(services);
    if !from.named.contains_key(base.name) {
        let names = from.named.keys().map(String::as_str);
        let remedy = match nearest(base.name, names.filter(|other| *other != name)) {
            Some(near) => format!("did you mean {near}?"),
            None if base.file.is_none() => {
                "add file: PATH if it is defined in another file".to_owned()
            }
            None => "specify a service from that file".to_owned(),
        };
        let (base, file) = (base.name, &from.file);
        field.reject(format!("there is no service {base} in {file}: {remedy}"));
        return None;
    }
    let base = service(loader, from, base.name, &inner, context, chain)?;
    let place = own.place.clone();
    Some(Node { place, ..merge_declaration(["services", name], base, own, report) })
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
) -> Option<Rc<Services>> {
    if let Some(known) = context.bases.get(path) {
        return known.clone();
    }
    let dir = path.parent().unwrap_or(Path::new("/"));
    let source = loader.read(path, file.node);
    let trees = source.and_then(|source| loader.parse(&source, dir, context));
    let services =
        trees.and_then(|trees| loader.merge(trees)).map(|tree| Rc::new(Services::of(&tree)));
    context.bases.insert(path.to_owned(), services.clone());
    services
}
