//! Defines the template functions that Docker adds to Go's.

use crate::output::template::translate::SHOW;
use crate::output::template::values::{display, to_json};
use gotmpl::{Result, Template, TemplateError, Value};
use weft_client::terminal_text::escaped;

/// Registers the functions. `absent` is printed for missing values.
pub(super) fn add(template: Template, absent: &'static str) -> Template {
    let text = |change: fn(&str) -> String| {
        move |arguments: &[Value]| -> Result<Value> {
            Ok(Value::String(change(&word(arguments, 0)?).into()))
        }
    };
    template
        .func(SHOW, move |arguments| {
            let value = arguments.last().unwrap_or(&Value::Nil);
            Ok(Value::String(display(value, absent).into()))
        })
        .func("json", |arguments| {
            let value = argument(arguments, 0)?;
            Ok(Value::String(escaped(&to_json(value).to_string()).as_ref().into()))
        })
        .func("index", index)
        .func("lower", text(str::to_lowercase))
        .func("upper", text(str::to_uppercase))
        .func("title", text(title))
        .func("join", |arguments| {
            let separator = word(arguments, 1)?;
            let Value::List(items) = argument(arguments, 0)? else {
                return Err(wrong("join: expected a list"));
            };
            let items: Vec<String> = items.iter().map(|item| display(item, "")).collect();
            Ok(Value::String(items.join(&separator).into()))
        })
        .func("split", |arguments| {
            let (text, separator) = (word(arguments, 0)?, word(arguments, 1)?);
            let parts = text.split(separator.as_str());
            Ok(Value::List(parts.map(|part| Value::String(part.into())).collect()))
        })
        .func("pad", |arguments| {
            let text = word(arguments, 0)?;
            let (before, after) = (number(arguments, 1)?, number(arguments, 2)?);
            let padded = format!("{}{text}{}", " ".repeat(before), " ".repeat(after));
            Ok(Value::String(padded.into()))
        })
        .func("truncate", |arguments| {
            let (text, length) = (word(arguments, 0)?, number(arguments, 1)?);
            let short: String = text.chars().take(length).collect();
            Ok(Value::String(short.into()))
        })
}

/// Like Go's `index`, but a missing map key yields an empty string, as it does for Docker's labels.
fn index(arguments: &[Value]) -> Result<Value> {
    let (first, keys) = arguments.split_first().ok_or_else(|| wrong("index: expected a list"))?;
    let mut found = first.clone();
    for key in keys {
        found = found.index(key)?;
    }
    if found == Value::Nil {
        return Ok(Value::String("".into()));
    }
    Ok(found)
}

/// Capitalizes each word.
fn title(text: &str) -> String {
    let mut within = false;
    text.chars()
        .flat_map(|letter| {
            let first = !std::mem::replace(&mut within, letter.is_alphanumeric());
            if first { letter.to_uppercase().collect::<Vec<_>>() } else { vec![letter] }
        })
        .collect()
}

fn wrong(problem: &str) -> TemplateError {
    TemplateError::Exec(problem.to_owned())
}

fn argument(arguments: &[Value], place: usize) -> Result<&Value> {
    arguments.get(place).ok_or_else(|| wrong("a function has too few arguments"))
}

fn word(arguments: &[Value], place: usize) -> Result<String> {
    Ok(display(argument(arguments, place)?, ""))
}

/// Maximum width for padding and truncation; wider than any terminal.
const MAX_WIDTH: usize = 10_000;

fn number(arguments: &[Value], place: usize) -> Result<usize> {
    let number = argument(arguments, place)?
        .as_int()
        .and_then(|number| usize::try_from(number).ok())
        .ok_or_else(|| wrong("expected a non-negative number"))?;
    Ok(number.min(MAX_WIDTH))
}
