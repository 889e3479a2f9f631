//! Parses and expands templates with placeholders as in Swarm mode, like `{{.Node.Hostname}}`. Not
//! Go's template language: only the placeholders of [`Field`] are accepted, and string constants
//! for text with braces: `{{"{{"}}`. Everything else is rejected when the spec is written.

use std::fmt;

/// A parsed template.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Template(Vec<Part>);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Part {
    Text(String),
    Field(Field),
}

/// A placeholder.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Field {
    /// `.Service.ID`
    ServiceId,
    /// `.Service.Name`
    ServiceName,
    /// `index .Service.Labels "KEY"`, and `.Service.Labels.KEY`
    ServiceLabel(String),
    /// `.Node.ID`
    NodeId,
    /// `.Node.Hostname`
    NodeHostname,
    /// `.Task.ID`
    TaskId,
    /// `.Task.Name`
    TaskName,
    /// `.Task.Slot`
    TaskSlot,
    /// `secret "TARGET"`: the data of the task's secret at this target.
    Secret(String),
    /// `config "TARGET"`: the data of the task's config at this target.
    Config(String),
    /// `env "NAME"`: a variable of the task's environment.
    Env(String),
}

/// Where a template is used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TemplateContext {
    /// A service's spec, which every user may read: secrets are not available.
    Spec,
    /// The data of a secret or config.
    Data,
}

/// Error of parsing a template.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TemplateError {
    /// Unclosed placeholder.
    #[error("the placeholder {{{{{0} is not closed: write }}}} after it")]
    Open(String),
    /// Unknown placeholder.
    #[error(
        "unknown placeholder {{{{{0}}}}}: expected .Service.ID, .Service.Name, index \
         .Service.Labels \"KEY\", .Node.ID, .Node.Hostname, .Task.ID, .Task.Name or .Task.Slot, \
         and in secrets and configs also secret \"TARGET\", config \"TARGET\" and env \"NAME\"; \
         for {{{{ as text, write {{{{\"{{{{\"}}}}"
    )]
    Unknown(String),
    /// Placeholder that would copy secret data into a readable spec.
    #[error(
        "the placeholder {{{{{0}}}}} is for secrets and configs only (--template): here every \
         user who can inspect the service could read it"
    )]
    Misplaced(String),
}

impl Template {
    /// Parses a template.
    ///
    /// # Errors
    /// A placeholder is unclosed, unknown, or not available in this context.
    pub fn parse(text: &str, context: TemplateContext) -> Result<Template, TemplateError> {
        let mut parts = Vec::new();
        let mut rest = text;
        while let Some((before, after)) = rest.split_once("{{") {
            if !before.is_empty() {
                parts.push(Part::Text(before.to_owned()));
            }
            let Some((inner, next)) = split_end(after) else {
                return Err(TemplateError::Open(after.chars().take(40).collect()));
            };
            parts.push(match constant(inner.trim()) {
                Some(text) => Part::Text(text),
                None => Part::Field(field(inner, context)?),
            });
            rest = next;
        }
        if !rest.is_empty() {
            parts.push(Part::Text(rest.to_owned()));
        }
        Ok(Template(parts))
    }

    /// Placeholders, in order.
    pub fn fields(&self) -> impl Iterator<Item = &Field> {
        self.0.iter().filter_map(|part| match part {
            Part::Field(field) => Some(field),
            Part::Text(_) => None,
        })
    }

    /// Expands the template, calling `value` for each placeholder.
    ///
    /// # Errors
    /// Any error from `value`.
    pub fn expand<E>(
        &self,
        mut value: impl FnMut(&Field) -> Result<Vec<u8>, E>,
    ) -> Result<Vec<u8>, E> {
        let mut out = Vec::new();
        for part in &self.0 {
            match part {
                Part::Text(text) => out.extend_from_slice(text.as_bytes()),
                Part::Field(field) => out.extend(value(field)?),
            }
        }
        Ok(out)
    }
}

/// Splits at the `}}` that closes a placeholder, ignoring any inside quotes.
fn split_end(text: &str) -> Option<(&str, &str)> {
    let mut quote = None;
    let mut escaped = false;
    for (at, letter) in text.char_indices() {
        let rest = text.get(at..)?;
        match (letter, quote) {
            _ if escaped => escaped = false,
            ('\\', Some('"')) => escaped = true,
            ('"' | '`', None) => quote = Some(letter),
            (_, Some(open)) if open == letter => quote = None,
            // Only raw strings may have several lines.
            (_, Some('`')) => {}
            ('\n', _) => return None,
            (_, None) => {
                if let Some(rest) = rest.strip_prefix("}}") {
                    return Some((text.get(..at)?, rest));
                }
            }
            (_, Some(_)) => {}
        }
    }
    None
}

/// Reads a string constant as Go writes it: `"{{ \"a\" }}"`, or raw between backquotes.
fn constant(text: &str) -> Option<String> {
    if let Some(raw) = text.strip_prefix('`') {
        return raw.strip_suffix('`').filter(|raw| !raw.contains('`')).map(str::to_owned);
    }
    let mut letters = text.strip_prefix('"')?.chars();
    let mut out = String::new();
    loop {
        match letters.next()? {
            '"' => return letters.next().is_none().then_some(out),
            '\\' => out.push(match letters.next()? {
                'n' => '\n',
                't' => '\t',
                'r' => '\r',
                same @ ('"' | '\\') => same,
                _ => return None,
            }),
            other => out.push(other),
        }
    }
}

fn field(inner: &str, context: TemplateContext) -> Result<Field, TemplateError> {
    let shown = || inner.chars().take(60).collect::<String>();
    let words = words(inner).ok_or_else(|| TemplateError::Unknown(shown()))?;
    let words: Vec<(&str, bool)> = words.iter().map(|(w, q)| (w.as_str(), *q)).collect();
    let found = match words.as_slice() {
        [(".Service.ID", false)] => Field::ServiceId,
        [(".Service.Name", false)] => Field::ServiceName,
        [(".Node.ID", false)] => Field::NodeId,
        [(".Node.Hostname", false)] => Field::NodeHostname,
        [(".Task.ID", false)] => Field::TaskId,
        [(".Task.Name", false)] => Field::TaskName,
        [(".Task.Slot", false)] => Field::TaskSlot,
        [("index", false), (".Service.Labels", false), (key, true)] => {
            Field::ServiceLabel((*key).to_owned())
        }
        [("secret", false), (target, true)] => Field::Secret((*target).to_owned()),
        [("config", false), (target, true)] => Field::Config((*target).to_owned()),
        [("env", false), (name, true)] => Field::Env((*name).to_owned()),
        [(word, false)] => match word.strip_prefix(".Service.Labels.") {
            Some(key) if !key.is_empty() && !key.contains('.') => {
                Field::ServiceLabel(key.to_owned())
            }
            Some(_) | None => return Err(TemplateError::Unknown(shown())),
        },
        _ => return Err(TemplateError::Unknown(shown())),
    };
    match (&found, context) {
        (Field::Secret(_) | Field::Config(_) | Field::Env(_), TemplateContext::Spec) => {
            Err(TemplateError::Misplaced(shown()))
        }
        _ => Ok(found),
    }
}

/// Splits into words; `true` marks quoted ones, which have no escapes.
fn words(inner: &str) -> Option<Vec<(String, bool)>> {
    let mut words = Vec::new();
    let mut rest = inner.trim();
    while !rest.is_empty() {
        if let Some(quoted) = rest.strip_prefix('"') {
            let (word, after) = quoted.split_once('"')?;
            if word.contains('\\') || !(after.is_empty() || after.starts_with(' ')) {
                return None;
            }
            words.push((word.to_owned(), true));
            rest = after.trim_start();
        } else {
            let (word, after) = rest.split_once(' ').unwrap_or((rest, ""));
            if word.contains('"') {
                return None;
            }
            words.push((word.to_owned(), false));
            rest = after.trim_start();
        }
    }
    Some(words)
}

impl fmt::Display for Field {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Field::ServiceId => f.write_str(".Service.ID"),
            Field::ServiceName => f.write_str(".Service.Name"),
            Field::ServiceLabel(key) => write!(f, "index .Service.Labels {key:?}"),
            Field::NodeId => f.write_str(".Node.ID"),
            Field::NodeHostname => f.write_str(".Node.Hostname"),
            Field::TaskId => f.write_str(".Task.ID"),
            Field::TaskName => f.write_str(".Task.Name"),
            Field::TaskSlot => f.write_str(".Task.Slot"),
            Field::Secret(target) => write!(f, "secret {target:?}"),
            Field::Config(target) => write!(f, "config {target:?}"),
            Field::Env(name) => write!(f, "env {name:?}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn shown(text: &str, context: TemplateContext) -> Result<String, String> {
        let template = Template::parse(text, context).map_err(|error| error.to_string())?;
        let expanded = template.expand(|field| Ok::<_, ()>(format!("<{field}>").into_bytes()));
        Ok(String::from_utf8(expanded.unwrap()).unwrap())
    }

    #[test]
    fn placeholders_are_found_in_any_text() {
        for (text, expected) in [
            ("", ""),
            ("plain } text { here", "plain } text { here"),
            ("a{{.Task.Slot}}b", "a<.Task.Slot>b"),
            ("{{ .Node.Hostname }}{{.Node.ID}}", "<.Node.Hostname><.Node.ID>"),
            ("{{.Service.Name}}.{{.Task.Name}}", "<.Service.Name>.<.Task.Name>"),
            ("{{index .Service.Labels \"a.b}}\"}}", "<index .Service.Labels \"a.b}}\">"),
            ("{{.Service.Labels.zone}}", "<index .Service.Labels \"zone\">"),
            ("p={{secret \"pw\"}}\n", "p=<secret \"pw\">\n"),
            ("{{config \"c\"}}{{ env  \"X\" }}", "<config \"c\"><env \"X\">"),
        ] {
            assert_eq!(shown(text, TemplateContext::Data).as_deref(), Ok(expected), "{text}");
        }
    }

    #[test]
    fn text_with_braces_is_written_as_a_constant_like_in_go() {
        for (text, expected) in [
            ("{{\"{{\"}} $labels.instance }}", "{{ $labels.instance }}"),
            ("{{`{{ $labels.instance }}`}}", "{{ $labels.instance }}"),
            ("{{ \"{{.Task.Slot}}\" }}={{.Task.Slot}}", "{{.Task.Slot}}=<.Task.Slot>"),
            ("{{\"a \\\"}}\\\" \\\\ \\n\"}}", "a \"}}\" \\ \n"),
            ("{{`two\nlines \\`}}", "two\nlines \\"),
            ("{{\"\"}}", ""),
        ] {
            for context in [TemplateContext::Data, TemplateContext::Spec] {
                assert_eq!(shown(text, context).as_deref(), Ok(expected), "{text}");
            }
        }
        for text in ["{{\"a\" \"b\"}}", "{{\"\\x\"}}", "{{`a` `b`}}", "{{\"a\nb\"}}"] {
            shown(text, TemplateContext::Data).unwrap_err();
        }
    }

    #[test]
    fn unknown_placeholders_are_rejected_by_name() {
        for (text, part) in [
            ("{{.Node.Platform}}", "unknown placeholder {{.Node.Platform}}: expected"),
            ("{{}}", "unknown placeholder {{}}"),
            ("{{range .Services}}", "unknown placeholder {{range .Services}}"),
            ("{{secret pw}}", "unknown placeholder {{secret pw}}"),
            ("{{env \"a\" \"b\"}}", "unknown placeholder"),
            ("{{.Service.Labels.}}", "unknown placeholder"),
            ("a {{.Task.Slot", "is not closed"),
            ("a {{.Task.Slot\n}}", "is not closed"),
            ("{{secret \"a}}", "is not closed"),
        ] {
            let error = shown(text, TemplateContext::Data).unwrap_err();
            assert!(error.contains(part), "{text}: {error}");
        }
    }

    #[test]
    fn secrets_are_not_available_in_specs() {
        let error = shown("P={{secret \"pw\"}}", TemplateContext::Spec).unwrap_err();
        assert!(error.contains("{{secret \"pw\"}} is for secrets and configs only"), "{error}");
        assert_eq!(shown("{{.Task.ID}}", TemplateContext::Spec).as_deref(), Ok("<.Task.ID>"));
    }

    proptest! {
        #[test]
        fn no_text_makes_the_parser_panic(text in "(\\{\\{|\\}\\}|\"|`|\\\\|\\.Task\\.|secret |\\PC|\n){0,12}") {
            let _ = Template::parse(&text, TemplateContext::Data);
        }

        #[test]
        fn a_text_without_placeholders_stays_as_it_is(text: String) {
            prop_assume!(!text.contains("{{"));
            let expanded = shown(&text, TemplateContext::Data);
            prop_assert_eq!(expanded.as_deref(), Ok(text.as_str()));
        }

        #[test]
        fn what_is_shown_of_a_field_reads_back_as_it(key in "[a-z.]{1,8}") {
            let fields = [Field::ServiceLabel(key.clone()), Field::Secret(key.clone()), Field::Env(key)];
            for field in fields {
                let template = Template::parse(&format!("{{{{{field}}}}}"), TemplateContext::Data).unwrap();
                prop_assert_eq!(template.fields().collect::<Vec<_>>(), [&field]);
            }
        }
    }
}
