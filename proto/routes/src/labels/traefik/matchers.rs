//! Parses the matchers that rules consist of, like ``Host(`a`)``.

use crate::condition::Condition;
use crate::labels::values;
use crate::labels::values::Parsed;
use crate::regexes::Expression;
use crate::route::{HeaderPattern, HostPattern, PathPattern};

/// The syntax of a rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Syntax {
    /// Of Traefik 1 and 2, with placeholders like `{id:[0-9]+}`.
    V2,
    /// Of Traefik 3, with plain regular expressions.
    V3,
    /// That of Traefik 3, except for values that only make sense in that of Traefik 2.
    Either,
}

impl Syntax {
    pub(crate) fn parse(text: &str) -> Parsed<Self> {
        match text {
            "v2" => Ok(Self::V2),
            "v3" => Ok(Self::V3),
            "default" | "" => Ok(Self::Either),
            _ => Err("expected v2 or v3".to_owned()),
        }
    }

    fn is_v2(self, looks_like_v2: bool) -> bool {
        self == Self::V2 || (self == Self::Either && looks_like_v2)
    }
}

/// Parses a matcher, by its lowercase name.
pub(crate) fn read(name: &str, values: &[String], syntax: Syntax) -> Parsed<Condition> {
    if values.is_empty() {
        return Err(format!("expected a value for {name}, as in Host(`app.example.com`)"));
    }
    let any = |read: &dyn Fn(&str) -> Parsed<Condition>| {
        values.iter().map(|value| read(value)).collect::<Parsed<_>>().map(any_of)
    };
    let has_placeholder = values.iter().any(|value| has_placeholder(value));
    match name {
        "host" | "hostheader" | "hostsni" => any(&host),
        "hostregexp" if syntax.is_v2(has_placeholder || values.len() > 1) => any(&|text| {
            host_regex(&format!("^{}$", expand(text, "[^.]+", str::to_ascii_lowercase)?))
        }),
        "hostregexp" => any(&host_regex),
        "path" | "pathprefix" => any(&|text| path(text, name == "path", syntax)),
        "pathregexp" => any(&|text| Expression::new(text).map(Condition::PathRegex)),
        "method" => {
            let methods = values::methods(&values.join(","))?;
            let some = Some(methods).filter(|methods| !methods.is_empty());
            some.map(Condition::Methods).ok_or_else(|| "expected a method, as in GET".to_owned())
        }
        "clientip" => values::networks(&values.join(",")).map(Condition::Clients),
        "header" | "headers" => headers(values, |name, value| {
            Ok(Condition::Header(HeaderPattern {
                name,
                value: Some(value.to_owned()),
                part: false,
            }))
        }),
        "headerregexp" | "headersregexp" => {
            headers(values, |name, value| Ok(Condition::HeaderRegex(name, Expression::new(value)?)))
        }
        "query" if syntax.is_v2(values.iter().all(|value| value.contains('='))) => {
            values.iter().map(|pair| parameter(pair)).collect::<Parsed<_>>().map(Condition::All)
        }
        "query" | "queryregexp" => match values {
            [key] => Ok(Condition::Query(key.clone(), String::new())),
            [key, value] if name == "query" => Ok(Condition::Query(key.clone(), value.clone())),
            [key, value] => Ok(Condition::QueryRegex(key.clone(), Expression::new(value)?)),
            _ => Err("expected a name and a value, as in Query(`debug`, `1`)".to_owned()),
        },
        _ => Err(format!(
            "unknown condition {name}: expected Host, PathPrefix, Path, Method, Header, Query, \
             ClientIP or a form with Regexp"
        )),
    }
}

fn any_of(mut conditions: Vec<Condition>) -> Condition {
    if conditions.len() == 1 { conditions.remove(0) } else { Condition::Any(conditions) }
}

/// In `*.example.com`, the asterisk stands for exactly one label.
fn host(text: &str) -> Parsed<Condition> {
    if text == "*" {
        return host_regex("^[^.]+$");
    }
    match values::host(text)? {
        host @ HostPattern::Exact(_) => Ok(Condition::Hosts(vec![host])),
        HostPattern::Suffix(end) => host_regex(&format!("^[^.]+{}$", literal(&end))),
        HostPattern::Prefix(_) => {
            Err(r"expected HostRegexp for this wildcard, as in HostRegexp(`^shop\..+$`)".to_owned())
        }
    }
}

/// Parses an expression, and adds the patterns by which the table can index it.
fn host_regex(text: &str) -> Parsed<Condition> {
    let regex = Expression::new(text)?;
    if matches!(text.trim_start_matches('^').trim_end_matches('$'), ".+" | ".*") {
        return Ok(Condition::All(Vec::new()));
    }
    let Some(hosts) = regex.hosts() else {
        return Ok(Condition::HostRegex(regex));
    };
    let says_all = |host: &HostPattern| match host {
        HostPattern::Exact(_) => true,
        HostPattern::Suffix(end) => text == format!("^.+{}$", literal(end)),
        HostPattern::Prefix(start) => text == format!("^{}.+$", literal(start)),
    };
    Ok(if hosts.iter().all(says_all) {
        Condition::Hosts(hosts)
    } else {
        Condition::All(vec![Condition::Hosts(hosts), Condition::HostRegex(regex)])
    })
}

fn path(text: &str, is_whole: bool, syntax: Syntax) -> Parsed<Condition> {
    let end = if is_whole { "$" } else { "" };
    let regex = |text: String| Expression::new(&format!("^{text}{end}")).map(Condition::PathRegex);
    if has_placeholder(text) && syntax.is_v2(true) {
        return regex(expand(text, "[^/]+", str::to_owned)?);
    }
    // Traefik compares text, so `/.` is not the root, and `*` is no wildcard.
    let is_odd = text.contains(['*', ';'])
        || text.contains("//")
        || text.split('/').any(|segment| matches!(segment, "." | ".."));
    if is_odd && text.starts_with('/') {
        return regex(literal(text));
    }
    let kind = if is_whole { PathPattern::Exact } else { PathPattern::Text };
    Ok(Condition::Paths(vec![kind(values::path(text)?)]))
}

/// Parses pairs of name and value, which must all match.
fn headers(
    values: &[String],
    condition: impl Fn(String, &str) -> Parsed<Condition>,
) -> Parsed<Condition> {
    let read = |pair: &[String]| {
        let [name, value] = pair else {
            return Err("expected a name and a value, as in Header(`X-Version`, `2`)".to_owned());
        };
        let name = values::header_name(name)?;
        // Traefik replaces these before it routes, whereas rules here see what the client sent.
        if matches!(name.as_str(), "x-forwarded-for" | "x-real-ip") {
            return Err(format!("expected ClientIP, since any client can send {name}"));
        }
        condition(name, value)
    };
    values.chunks(2).map(read).collect::<Parsed<_>>().map(Condition::All)
}

/// Parses `name=value` of Traefik 2, where an empty value stands for any.
fn parameter(pair: &str) -> Parsed<Condition> {
    let (name, value) = pair.split_once('=').ok_or("expected NAME=VALUE, as in Query(`a=1`)")?;
    let regex = match value {
        "" => String::new(),
        _ if has_placeholder(value) => format!("^{}$", expand(value, ".*", str::to_owned)?),
        _ => return Ok(Condition::Query(name.to_owned(), value.to_owned())),
    };
    Ok(Condition::QueryRegex(name.to_owned(), Expression::new(&regex)?))
}

/// Tells `{name}` from a repetition like `{2,3}`.
fn has_placeholder(text: &str) -> bool {
    let is_name = |rest: &str| rest.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_');
    text.split('{').skip(1).any(is_name)
}

/// Converts text with `{name}` and `{name:expression}` to a regular expression. `plain` is applied
/// to the text between them.
fn expand(template: &str, default: &str, plain: fn(&str) -> String) -> Parsed<String> {
    let mut regex = String::new();
    let mut rest = template;
    while let Some((before, after)) = rest.split_once('{') {
        let mut depth = 1;
        let end = after.find(|c| {
            depth += i32::from(c == '{') - i32::from(c == '}');
            depth == 0
        });
        let (inner, tail) = after.split_at(end.ok_or("expected } after {")?);
        let inner = inner.split_once(':').map_or(default, |(_, inner)| inner);
        regex.push_str(&literal(&plain(before)));
        if inner.contains(['|', '(']) {
            regex.push_str(&format!("(?:{inner})"));
        } else {
            regex.push_str(inner);
        }
        rest = tail.strip_prefix('}').unwrap_or(tail);
    }
    Ok(regex + &literal(&plain(rest)))
}

/// Escapes text for a regular expression, as people do: hyphens need no escape.
fn literal(text: &str) -> String {
    regex::escape(text).replace(r"\-", "-")
}
