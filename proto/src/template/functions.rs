//! The functions of Swarm mode's templates, with a limit on the bytes that they allocate.

use super::Field;
use gotmpl::{Result, Template, TemplateError, Value};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Go's functions other than `call`, which has nothing to call, and Swarm mode's `join`.
pub(super) const BUILT_IN: [&str; 19] = [
    "and", "eq", "ge", "gt", "html", "index", "join", "js", "le", "len", "lt", "ne", "not", "or",
    "print", "printf", "println", "slice", "urlquery",
];

/// Makes the placeholder that a function looks up.
type Lookup = fn(String) -> Field;

/// Functions of secrets and configs.
pub(super) const LOOKUPS: [(&str, Lookup); 3] =
    [("secret", Field::Secret), ("config", Field::Config), ("env", Field::Env)];

/// Go's functions that return a new string.
const ALLOCATING: [&str; 7] = ["html", "js", "print", "printf", "println", "slice", "urlquery"];

/// Largest width or precision that `printf` accepts.
const MAX_WIDTH: usize = u16::MAX as usize;

/// Adds the functions, which may return `max_bytes` in total. They fail with
/// [`TemplateError::Write`] beyond that.
pub(super) fn add(
    mut template: Template,
    values: BTreeMap<Field, Arc<str>>,
    max_bytes: usize,
) -> Template {
    let used = Arc::new(AtomicUsize::new(0));
    for name in ALLOCATING.into_iter().chain(["join"]) {
        let used = Arc::clone(&used);
        template = template.func(name, move |args| {
            // Before the call, since one call could otherwise fill the memory.
            if estimate(name, args) > max_bytes {
                return Err(TemplateError::Write);
            }
            let text = match name {
                "join" => join(args)?,
                "printf" => built_in(name, &zero_padded(args))?,
                _ => built_in(name, args)?,
            };
            let cost = text.len().max(args.iter().map(size).sum());
            if used.fetch_add(cost, Ordering::Relaxed) + cost > max_bytes {
                return Err(TemplateError::Write);
            }
            Ok(Value::String(text.into()))
        });
    }
    let values = Arc::new(values);
    for (name, field) in LOOKUPS {
        let values = Arc::clone(&values);
        template = template.func(name, move |args| {
            let [Value::String(key)] = args else {
                return Err(TemplateError::Exec(format!("{name} takes one string")));
            };
            let field = field(key.chars().take(MAX_KEY).collect());
            match values.get(&field) {
                Some(value) => Ok(Value::String(Arc::clone(value))),
                None if name == "env" => Ok(Value::String("".into())),
                None => Err(TemplateError::Exec(format!("the task has no {field} with text"))),
            }
        });
    }
    template.func("index", index)
}

/// Longest name that is looked up, in characters: `PATH_MAX`.
const MAX_KEY: usize = 4096;

/// Calls one of the library's functions, which are accessible only through a template.
fn built_in(name: &str, args: &[Value]) -> Result<String> {
    let words: String = (0..args.len()).map(|at| format!(" (index . {at})")).collect();
    let call = Template::new("").parse(&format!("{{{{{name}{words}}}}}"))?;
    call.execute_to_string(&Value::List(args.into()))
}

/// Pads the strings of verbs such as `%02s`, which is how slots get leading zeros. The library would
/// pad them with spaces.
fn zero_padded(args: &[Value]) -> Vec<Value> {
    let format = args.first().and_then(Value::as_str).unwrap_or_default().replace("%%", "");
    // After an index or a `*`, verbs and arguments are no longer in step.
    let verbs = format.split('%').skip(1).map_while(|verb| {
        let flags = verb.split(|c: char| c.is_ascii_alphabetic()).next()?;
        (!flags.contains(['[', '*'])).then_some((flags, verb.get(flags.len()..)?))
    });
    let mut args = args.to_vec();
    for ((flags, verb), arg) in verbs.zip(args.iter_mut().skip(1)) {
        if let Some(Ok(width)) = flags.strip_prefix('0').map(str::parse::<u16>)
            && let Some(text) = arg.as_str().filter(|_| verb.starts_with(['s', 'v']))
        {
            let width = usize::from(width);
            *arg = Value::String(format!("{text:0>width$}").into());
        }
    }
    args
}

/// `join SEPARATOR STRING...`
fn join(args: &[Value]) -> Result<String> {
    let texts: Option<Vec<&str>> = args.iter().map(Value::as_str).collect();
    match texts.as_deref() {
        Some([separator, parts @ ..]) => Ok(parts.join(separator)),
        Some([]) | None => Err(TemplateError::Exec("join takes a separator and strings".into())),
    }
}

/// In Go, a label that is missing is an empty string. The library has no typed maps.
fn index(args: &[Value]) -> Result<Value> {
    match args {
        [Value::Map(labels), Value::String(key)] => {
            Ok(labels.get(key).cloned().unwrap_or_else(|| Value::String("".into())))
        }
        [value, key] => value.index(key),
        _ => Err(TemplateError::Exec("index takes two arguments".into())),
    }
}

/// Estimates the length of a call's result. Escapes can make it a few times longer.
fn estimate(name: &str, args: &[Value]) -> usize {
    let total: usize = args.iter().map(size).sum();
    let first = args.first().and_then(Value::as_str).unwrap_or_default();
    let more = match name {
        "join" => first.len().saturating_mul(args.len()),
        "printf" => {
            let largest = args.iter().map(size).max().unwrap_or_default();
            let verbs = first.split('%').skip(1);
            verbs.map(|verb| padding(verb, largest)).fold(0, usize::saturating_add)
        }
        _ => 0,
    };
    total.saturating_add(more)
}

/// Returns what a verb adds to its argument: its width and precision, and with an index (`%[1]s`)
/// another copy.
fn padding(verb: &str, largest: usize) -> usize {
    let flags = verb.split(|c: char| c.is_ascii_alphabetic()).next().unwrap_or_default();
    let numbers = flags.split(|c: char| !c.is_ascii_digit()).filter(|digits| !digits.is_empty());
    let widths = numbers.map(|digits| digits.parse().unwrap_or(MAX_WIDTH).min(MAX_WIDTH));
    let copy = if flags.contains('[') { largest } else { 0 };
    widths.sum::<usize>() + flags.matches('*').count() * MAX_WIDTH + copy
}

fn size(value: &Value) -> usize {
    if let Value::Map(labels) = value {
        return labels.iter().map(|(key, value)| key.len() + size(value)).sum();
    }
    value.as_str().map_or(1, str::len)
}
