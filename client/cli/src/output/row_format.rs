//! Formats the rows of a list: as a table, as JSON, or by a template such as `{{.Name}}: {{.Replicas}}`.

use crate::output::template::{
    Formatter, MissingField, Problem, ROW_MARK, Template, Values, field_key,
};
use crate::render::table::{aligned, capitalize};
use serde_json::Value;
use std::str::FromStr;

/// Output format of lists and details.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ListFormat {
    Table,
    Json,
    /// A template that is applied to each row.
    Template(Template),
    /// A table whose columns are chosen by the template.
    TableOf(Template),
}

impl FromStr for ListFormat {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "table" => Ok(ListFormat::Table),
            "json" => Ok(ListFormat::Json),
            _ if !text.contains("{{") => {
                Err("expected table, json, or a template like {{.Name}}".to_owned())
            }
            _ => match text.strip_prefix("table ") {
                Some(columns) => Ok(ListFormat::TableOf(columns.trim_start().parse()?)),
                None => Ok(ListFormat::Template(text.parse()?)),
            },
        }
    }
}

/// Fields with a human-readable form that differs from JSON, by their Docker names.
pub(crate) type DisplayFields = Vec<(&'static str, String)>;

/// Formats rows with a template, as a table if `columns` is set.
///
/// # Errors
/// The template uses an unknown field. The error lists the known ones.
pub(crate) fn lines(
    template: &Template,
    columns: bool,
    rows: &[(Value, DisplayFields)],
    values: Values,
) -> Result<Vec<String>, String> {
    let kept: Vec<&str> =
        rows.iter().take(1).flat_map(|(_, shown)| shown.iter().map(|(name, _)| *name)).collect();
    let formatter = template.formatter(&kept, MissingField::Refused)?;
    let formatted = rows
        .iter()
        .map(|(row, shown)| line(&formatter, row, shown, values))
        .collect::<Result<Vec<_>, _>>()?;
    if !columns {
        return Ok(formatted);
    }
    let heading =
        formatter.heading().map_err(|_| "a table shows plain fields: omit \"table\"".to_owned())?;
    let rows = [heading].into_iter().chain(formatted);
    Ok(vec![aligned(rows)])
}

fn line(
    formatter: &Formatter,
    row: &Value,
    shown: &DisplayFields,
    values: Values,
) -> Result<String, String> {
    let mut fields = row.as_object().cloned().unwrap_or_default();
    fields.insert(ROW_MARK.to_owned(), Value::Null);
    for (name, value) in shown {
        fields.insert((*name).to_owned(), Value::String(value.clone()));
    }
    formatter.format(&Value::Object(fields), values).map_err(|problem| match problem {
        Problem::NoField(key) => unknown(&key, row, shown),
        Problem::Other(reason) => reason,
    })
}

fn unknown(key: &str, row: &Value, shown: &DisplayFields) -> String {
    let keys = row.as_object().into_iter().flat_map(|row| row.keys());
    let camel = |key: &str| match key {
        "id" => "ID".to_owned(),
        _ => key.split('_').map(capitalize).collect(),
    };
    let mut names: Vec<String> = keys.map(|key| camel(key)).collect();
    names.extend(shown.iter().map(|(name, _)| (*name).to_owned()));
    names.sort();
    names.dedup_by_key(|name| field_key(name));
    format!("unknown field .{}: expected {}", camel(key), names.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn shown(format: &str) -> Result<String, String> {
        let (template, columns) = match format.parse()? {
            ListFormat::Template(template) => (template, false),
            ListFormat::TableOf(template) => (template, true),
            ListFormat::Table | ListFormat::Json => panic!("{format} is no template"),
        };
        let row = json!({
            "id": "abc", "name": "web", "desired_state": "running", "completed": null,
            "ports": [80, 443], "labels": {"a": "1", "b": ""}, "replicas": 3,
        });
        let replicas = vec![("Replicas", "2/3".to_owned())];
        Ok(lines(&template, columns, &[(row, replicas)], Values::Exact)?.join("\n"))
    }

    #[test]
    fn rows_are_formatted_with_templates() {
        for (format, line) in [
            ("{{.ID}}\\t{{ .Name }}: {{.Replicas}}", "abc\tweb: 2/3"),
            ("{{.DesiredState}}{{.Completed}}", "running"),
            ("{{.Ports}} {{.Labels}}", "80, 443 a=1,b="),
            ("{{range .Ports}}<{{.}}>{{end}}", "<80><443>"),
            ("{{json .Labels}}", "{\"a\":\"1\",\"b\":\"\"}"),
            (
                "table {{.Name}}\\t{{.DesiredState}}\\t{{.Replicas}}",
                "NAME   DESIRED STATE   REPLICAS\nweb    running         2/3",
            ),
        ] {
            assert_eq!(shown(format).as_deref(), Ok(line), "{format}");
        }
        let json = shown("{{json .}}").unwrap();
        assert!(json.contains("\"name\":\"web\"") && json.contains("\"replicas\":3"));
        assert!(!json.contains("2/3"), "{json}");
        assert_eq!("json".parse(), Ok(ListFormat::Json));
    }

    #[test]
    fn an_unknown_field_is_rejected_with_the_known_ones() {
        for (format, part) in [
            ("yaml", "expected table, json"),
            ("{{.Name", "invalid template"),
            (
                "{{.Image}}",
                "unknown field .Image: expected Completed, DesiredState, ID, Labels, Name, Ports, \
                 Replicas",
            ),
        ] {
            let error = shown(format).unwrap_err();
            assert!(error.contains(part), "{format}: {error}");
        }
    }
}
