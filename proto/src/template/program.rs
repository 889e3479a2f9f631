//! Runs Go templates with conditions, loops and functions.

use super::reads::{self, LABELS, LEAVES, Reads};
use super::{ExpandError, Field, TemplateContext, TemplateError, functions};
use gotmpl::parse::{ListNode, Node, Parser};
use gotmpl::{MissingKey, Value};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

/// Follows the text while it is parsed. The library accepts a missing or surplus `{{end}}`, and
/// then this is not the last node of the tree.
const END_MARK: &str = ".{{0}}";

/// Most `else if` and `else with`. The library's parser recurses for each, without a limit.
const MAX_CHAINED: usize = 100;

/// A parsed Go template.
#[derive(Clone, Debug)]
pub(super) struct Program {
    tree: ListNode,
    pub(super) reads: Reads,
}

impl Program {
    pub(super) fn parse(text: &str, context: TemplateContext) -> Result<Program, TemplateError> {
        let chained = text.split("else").skip(1).map(str::trim_start);
        if chained.filter(|rest| rest.starts_with("if") || rest.starts_with("with")).count()
            > MAX_CHAINED
        {
            return Err(TemplateError::TooLarge(format!("{MAX_CHAINED} \"else if\"")));
        }
        let parse = |text: &str| Parser::new(text, "{{", "}}").and_then(Parser::parse);
        let invalid = |error: gotmpl::TemplateError| {
            reads::syntax(error.to_string().trim_start_matches("template: "))
        };
        let (tree, defined) = parse(text).map_err(invalid)?;
        if !defined.is_empty() {
            return Err(reads::named_templates());
        }
        let reads = reads::of(&tree, context)?;
        let (marked, _) = parse(&format!("{text}{END_MARK}")).map_err(invalid)?;
        if !matches!(marked.nodes.last(), Some(Node::Action(last)) if last.pos.offset > text.len())
        {
            return Err(reads::syntax("each if, with and range needs one {{end}}"));
        }
        Ok(Program { tree, reads })
    }

    pub(super) fn run(
        &self,
        context: TemplateContext,
        known: &[Field],
        value: &dyn Fn(&Field) -> Option<Vec<u8>>,
    ) -> Result<Vec<u8>, ExpandError> {
        let Reads { fields, secrets, words, words_in_loops, .. } = &self.reads;
        let wanted = known.iter().filter(|field| *secrets || !matches!(field, Field::Secret(_)));
        let values: BTreeMap<Field, Arc<str>> = wanted
            .chain(LEAVES.iter().filter(|leaf| fields.contains(leaf)))
            .filter_map(|field| Some((field.clone(), str::from_utf8(&value(field)?).ok()?.into())))
            .collect();
        let data = group("", &values);
        let (max_steps, max_bytes) = (context.max_steps(), context.max_bytes());
        // To the library, 0 is no limit.
        let rounds = (max_steps.saturating_sub(*words) / (words_in_loops + 1)).max(1);
        let template = gotmpl::Template::new("")
            .missing_key(MissingKey::Error)
            .max_range_iters(rounds)
            .add_parse_tree("main", self.tree.clone());
        let mut out = Limited { text: String::new(), max_bytes };
        let template = functions::add(template, values, max_bytes);
        match template.execute_template_fmt(&mut out, "main", &data) {
            Ok(()) => Ok(out.text.into_bytes()),
            Err(gotmpl::TemplateError::Write) => Err(ExpandError::TooLong(max_bytes)),
            Err(gotmpl::TemplateError::RangeIterLimit) => Err(ExpandError::TooManySteps(max_steps)),
            // Messages quote values.
            Err(_) if *secrets => Err(ExpandError::Failed(
                "the template fails, and the reason is not shown since it reads secrets: check \
                 the names of the secrets and the types of the arguments"
                    .to_owned(),
            )),
            Err(error) => Err(ExpandError::Failed(error.to_string().chars().take(200).collect())),
        }
    }
}

/// Builds the map at a path such as `.Node`.
fn group(path: &str, values: &BTreeMap<Field, Arc<str>>) -> Value {
    let inner: &[&str] = match path {
        "" => &["Service", "Node", "Task"],
        ".Service" => &["Labels"],
        ".Node" => &["Platform"],
        _ => &[],
    };
    let groups =
        inner.iter().map(|name| ((*name).into(), group(&format!("{path}.{name}"), values)));
    let key = |field: &Field| {
        if let Field::ServiceLabel(key) = field {
            return (path == LABELS).then(|| Arc::<str>::from(key.as_str()));
        }
        let whole = LEAVES.contains(field).then(|| field.to_string())?;
        let (parent, name) = whole.rsplit_once('.')?;
        (parent == path).then(|| name.into())
    };
    let leaves = values
        .iter()
        .filter_map(|(field, text)| Some((key(field)?, Value::String(Arc::clone(text)))));
    let mut map: BTreeMap<Arc<str>, Value> = groups.chain(leaves).collect();
    if map.is_empty() && path != LABELS {
        // Go's structs are always true, and empty maps are not.
        map.insert("".into(), Value::Nil);
    }
    Value::Map(Arc::new(map))
}

/// Text that refuses to grow beyond a length.
struct Limited {
    text: String,
    max_bytes: usize,
}

impl fmt::Write for Limited {
    fn write_str(&mut self, more: &str) -> fmt::Result {
        if self.text.len() + more.len() > self.max_bytes {
            return Err(fmt::Error);
        }
        self.text.push_str(more);
        Ok(())
    }
}
