//! Resolves `include`.

use crate::field::Field;
use crate::limits::{MAX_DEPTH, Size};
use crate::load::{Context, Loader};
use crate::merge::merge_declaration;
use crate::paths::with_build_contexts;
use crate::report::Report;
use crate::variables::{EnvFile, Variables};
use crate::yaml::{Content, Entry, Node, to_json};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Maximum total number of included files. Without a limit, a few nested includes could expand to
/// millions.
const MAX_FILES: usize = 1000;

/// One item of `include`.
struct Item<'a> {
    /// Files to merge; later ones win.
    paths: Vec<Field<'a>>,
    /// Base directory for their relative paths; defaults to the directory of the first file.
    dir: Option<&'a str>,
    /// Env files for interpolation; defaults to `.env` in that directory.
    env_files: Vec<Field<'a>>,
}

/// Adds the contents of all included files to `tree`.
pub(super) fn apply(loader: &mut Loader<'_>, tree: &mut Node, dir: &Path, context: &Context<'_>) {
    let Some(include) = tree.remove("include") else {
        return;
    };
    let report = loader.report;
    for field in Field::new("include", &include, report).one_or_more() {
        if let Some(item) = item(field)
            && let Some(included) = load(loader, &item, dir, context)
        {
            import(tree, included, report);
        }
    }
}

fn item(field: Field<'_>) -> Option<Item<'_>> {
    if !matches!(field.node.content, Content::Map(_)) {
        field.text()?;
        return Some(Item { paths: vec![field], dir: None, env_files: Vec::new() });
    }
    let mut fields = field.fields();
    let mut many = |key| fields.get(key).map(Field::one_or_more).unwrap_or_default();
    let (paths, env_files) = (many("path"), many("env_file"));
    let dir = fields.get("project_directory").and_then(Field::text);
    fields.finish();
    if paths.is_empty() {
        field.reject("include names no file: add path: FILE");
        return None;
    }
    Some(Item { paths, dir, env_files })
}

fn load(loader: &mut Loader<'_>, item: &Item<'_>, dir: &Path, outer: &Context<'_>) -> Option<Node> {
    let report = loader.report;
    let mut paths = Vec::new();
    for field in &item.paths {
        let text = field.text()?;
        if text.contains("://") {
            field.reject("only local files can be included: download it, and specify its path");
            return None;
        }
        paths.push((field, PathBuf::from(loader.roots(dir).absolute(text))));
    }
    let inner = match item.dir {
        Some(written) => PathBuf::from(loader.roots(dir).absolute(written)),
        None => paths.first()?.1.parent()?.to_owned(),
    };
    // Variables of the including project take precedence.
    let lookup = |name: &str| outer.variables.get(name);
    let mut variables = Variables::new(&lookup, false);
    let mut env_files = Vec::new();
    for field in &item.env_files {
        let path = PathBuf::from(loader.roots(dir).absolute(field.text()?));
        let file = loader.read(&path, field.node)?;
        env_files.push(EnvFile { name: file.name.into(), bytes: file.bytes, report });
    }
    if item.env_files.is_empty() {
        env_files.extend(loader.dot_env(&inner));
    }
    variables.add_files(&env_files);
    // Each included project has a copy of the variables.
    let copy = outer.defaults.iter().map(|(name, value)| Size::value(name.len() + value.len()));
    let copy = copy.fold(Size::default(), Size::plus);
    report.afford(&item.paths.first()?.node.place, copy).then_some(())?;
    let mut context = Context::new(&variables, &outer.defaults);
    let mut trees = Vec::new();
    for (field, path) in paths {
        let name: Arc<str> = loader.shown(&path).into();
        let mut chain = outer.chain.clone();
        let circle = chain.contains(&name);
        chain.push(name);
        if circle {
            let text = chain.join(", which includes ");
            field.reject(format!("files cannot include each other in a cycle: {text}; remove one"));
            return None;
        }
        if chain.len() > MAX_DEPTH {
            field.reject(format!(
                "files include each other too deeply (limit {MAX_DEPTH} levels): include this one \
                 from the first file"
            ));
            return None;
        }
        loader.included += 1;
        if loader.included > MAX_FILES {
            field.reject(format!(
                "more than {MAX_FILES} files are included: include each of them only once"
            ));
            return None;
        }
        context.chain = chain;
        let file = loader.read(&path, field.node)?;
        trees.extend(loader.whole(&file, &inner, &mut context)?);
    }
    loader.unset.extend(variables.unset());
    Some(with_build_contexts(loader.merge(trees)?, &inner))
}

/// Adds the declarations of an included file. Those that are already there override them.
fn import(tree: &mut Node, included: Node, report: &Report) {
    let Content::Map(sections) = included.content else {
        return;
    };
    for Entry { key, place, value } in sections {
        if matches!(key.as_str(), "name" | "version") || key.starts_with("x-") {
            continue;
        }
        match tree.get_mut(&key) {
            Some(section) if section.content != Content::Null => {
                declare(&key, section, value, report);
            }
            Some(section) => *section = value,
            None => tree.insert(Entry { key, place, value }),
        }
    }
}

fn declare(kind: &str, section: &mut Node, included: Node, report: &Report) {
    let (Content::Map(declared), Content::Map(entries)) = (&mut section.content, included.content)
    else {
        return;
    };
    let mut entries: Vec<Option<Entry>> = entries.into_iter().map(Some).collect();
    let keys = entries.iter().flatten().map(|entry| entry.key.clone());
    let positions: BTreeMap<String, usize> = keys.zip(0..).collect();
    for own in declared.iter_mut() {
        let entry = positions.get(&own.key).and_then(|at| entries.get_mut(*at)?.take());
        let Some(Entry { key, place, value }) = entry.filter(|e| !is_same(&own.value, &e.value))
        else {
            continue;
        };
        let text =
            format!("{key} in {kind} overrides its definition in the included file ({place})");
        report.hint(&own.place, text);
        own.value = merge_declaration([kind, &key], value, own.value.clone(), report);
    }
    declared.extend(entries.into_iter().flatten());
}

fn is_same(a: &Node, b: &Node) -> bool {
    let empty = |node: &Node| node.depth() == 0 && node.text().is_none();
    (empty(a) && empty(b)) || to_json(a) == to_json(b)
}
