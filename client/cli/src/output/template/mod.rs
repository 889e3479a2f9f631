//! Formats objects with Go templates, as `docker` does: `{{.Name}}: {{len .Ports}}`.
//!
//! Templates operate on the output of `--format json`. [`translate`] maps Docker's field names to
//! its keys: `.DesiredState` is `desired_state`.

mod functions;
mod translate;
mod values;

use gotmpl::{MissingKey, TemplateError, Value};
use serde_json::Value as Json;
use std::collections::BTreeMap;
use std::str::FromStr;
use std::sync::Arc;
pub(super) use translate::field_key;
use translate::{check_blocks, translate};
pub(super) use values::ROW_MARK;
use weft_client::terminal_text::is_control;

/// Template whose syntax was checked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Template(String);

/// How to handle a field that an object does not have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MissingField {
    /// Fail, since all rows of a list have the same fields.
    Refused,
    /// Print `<no value>`, as Go does, since unset fields are omitted.
    Shown,
}

/// How to print the control characters in an object's values. Those of the template itself are the
/// user's own, and always stay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Values {
    /// As they are, for programs.
    Exact,
    /// As spaces, for a terminal, `except` in one field.
    Filtered { except: Option<&'static str> },
}

/// Reason why a template cannot be executed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Problem {
    /// The object has no field with this key.
    NoField(String),
    /// Anything else.
    Other(String),
}

/// Template that is ready to be executed.
pub(super) struct Formatter {
    template: gotmpl::Template,
    /// Headings of the fields that it shows.
    headings: BTreeMap<String, String>,
}

impl FromStr for Template {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let template = Template(text.to_owned());
        template.formatter(&[], MissingField::Refused)?;
        check_blocks(text).map_err(|problem| format!("invalid template: {problem}"))?;
        Ok(template)
    }
}

impl Template {
    /// Compiles the template. The `kept` fields are not renamed.
    ///
    /// # Errors
    /// The syntax is invalid.
    pub(super) fn formatter(
        &self,
        kept: &[&str],
        missing: MissingField,
    ) -> Result<Formatter, String> {
        let (text, headings) = translate(&self.0, kept);
        let (missing_key, absent) = match missing {
            MissingField::Refused => (MissingKey::Error, ""),
            MissingField::Shown => (MissingKey::Invalid, "<no value>"),
        };
        let template = gotmpl::Template::new("").missing_key(missing_key);
        let template = functions::add(template, absent)
            .parse(&text)
            .map_err(|error| format!("invalid template: {}", reason(&error)))?;
        Ok(Formatter { template, headings })
    }
}

impl Formatter {
    /// Formats an object of `--format json`.
    pub(super) fn format(&self, json: &Json, values: Values) -> Result<String, Problem> {
        let exact = self.execute(&values::from_json(json))?;
        let Values::Filtered { except } = values else {
            return Ok(exact);
        };
        let filtered = self.execute(&values::from_json(&values::filtered(json, except)))?;
        // The exact text is harmless if the values add no control character to it, as with `json`.
        let is_harmless = exact.matches(is_control).eq(filtered.matches(is_control));
        Ok(if is_harmless { exact } else { filtered })
    }

    fn execute(&self, object: &Value) -> Result<String, Problem> {
        self.template.execute_to_string(object).map_err(|error| {
            if let TemplateError::MissingKey { key } = &error {
                return Problem::NoField(key.clone());
            }
            Problem::Other(reason(&error))
        })
    }

    /// Formats the table header from the field names.
    pub(super) fn heading(&self) -> Result<String, Problem> {
        let headings = self.headings.iter().map(|(key, heading)| {
            let heading = Value::String(heading.as_str().into());
            (Arc::from(key.as_str()), heading)
        });
        self.execute(&Value::Map(Arc::new(headings.collect())))
    }
}

/// Describes an error without its position, which refers to the translated template.
fn reason(error: &TemplateError) -> String {
    if let TemplateError::Parse { message, .. } | TemplateError::Lex { message, .. } = error {
        return message.clone();
    }
    error.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn shown(template: &str, missing: MissingField) -> String {
        let service = json!({
            "id": "abc",
            "spec": {
                "name": "web",
                "labels": {"tier": "front", "Owner": "ada"},
                "mode": {"replicated": {"replicas": 3}},
                "task": {"env": ["A=1", "B=2"]},
            },
            "update": null,
        });
        let template: Template = template.parse().unwrap();
        let formatter = template.formatter(&[], missing).unwrap();
        match formatter.format(&service, Values::Exact) {
            Ok(text) => text,
            Err(problem) => format!("{problem:?}"),
        }
    }

    #[test]
    fn docker_templates_produce_the_same_output() {
        for (template, text) in [
            ("{{.ID}} {{ .Spec.Name }}", "abc web"),
            ("{{.Spec.Mode.Replicated.Replicas}}", "3"),
            ("{{range .Spec.Task.Env}}{{println .}}{{end}}", "A=1\nB=2\n"),
            ("{{range $i, $e := .Spec.Task.Env}}{{if $i}},{{end}}{{$e}}{{end}}", "A=1,B=2"),
            ("{{len .Spec.Task.Env}}", "2"),
            ("{{index .Spec.Labels \"tier\"}}{{index .Spec.Labels \"none\"}}", "front"),
            ("{{.Spec.Labels.Owner}}", "ada"),
            ("{{join .Spec.Task.Env \"; \"}}", "A=1; B=2"),
            ("{{upper .Spec.Name}} {{.Spec.Name | title}}", "WEB Web"),
            ("{{if eq .Spec.Name \"web\"}}yes{{else}}no{{end}}", "yes"),
            ("{{with .Update}}{{.State}}{{else}}none{{end}}", "none"),
            ("{{json .Spec.Mode}}", "{\"replicated\":{\"replicas\":3}}"),
            ("{{printf \"%s-%d\" .Spec.Name 7}}", "web-7"),
            ("a\\tb\\n{{/* .Name */}}{{- .ID -}}  c", "a\tb\nabcc"),
            ("{{$name := .Spec.Name}}{{$name}}", "web"),
        ] {
            assert_eq!(shown(template, MissingField::Shown), text, "{template}");
        }
    }

    #[test]
    fn on_a_terminal_only_the_template_itself_prints_control_characters() {
        let object = json!({"labels": {"a\x07": "1\x1b[2J\n\u{202e}2"}, "data": "x\n\x1b"});
        for (template, text) in [
            ("{{.Labels}}", "a =1 [2J  2"),
            ("\x1b[1m{{range .Labels}}{{println .}}{{end}}", "\x1b[1m1 [2J  2\n"),
            ("{{json .Labels}}", r#"{"a\u0007":"1\u001b[2J\n\u202e2"}"#),
            ("{{.Data}}{{.Labels}}", "x\n\x1ba =1 [2J  2"),
        ] {
            let template: Template = template.parse().unwrap();
            let formatter = template.formatter(&[], MissingField::Shown).unwrap();
            let values = Values::Filtered { except: Some("data") };
            assert_eq!(formatter.format(&object, values).unwrap(), text);
        }
    }

    #[test]
    fn a_missing_field_is_an_error_only_in_a_list() {
        assert_eq!(shown("{{.Colour}}", MissingField::Shown), "<no value>");
        let error = shown("{{.Colour}}", MissingField::Refused);
        assert_eq!(error, "NoField(\"colour\")");
        assert_eq!(shown("{{.Update}}", MissingField::Refused), "");
    }

    #[test]
    fn an_invalid_template_is_rejected_when_parsed() {
        for text in ["{{.Name", "{{if .Name}}x", "{{end}}", "{{.Name | }}"] {
            let error = text.parse::<Template>().unwrap_err();
            assert!(error.starts_with("invalid template: "), "{text}: {error}");
        }
    }
}
