//! Converts a router's rule into match conditions, one set per alternative.

use super::grammar;
use super::grammar::Rule;
use crate::labels::values::Parsed;
use crate::labels::{limits, values};
use crate::route::{HeaderPattern, HostPattern, Matches, PathPattern};

/// Parses a rule.
pub(crate) fn read(text: &str) -> Parsed<Vec<Matches>> {
    alternatives(&grammar::parse(text)?)
}

fn alternatives(rule: &Rule) -> Parsed<Vec<Matches>> {
    match rule {
        Rule::Is(name, values) => condition(name, values).map(|matches| vec![matches]),
        Rule::Not(inner) => match &**inner {
            Rule::Is(name, values) => except(name, values).map(|matches| vec![matches]),
            Rule::Not(_) | Rule::All(_) | Rule::Any(_) => Err(only_paths()),
        },
        Rule::Any(rules) => {
            let mut all = Vec::new();
            for rule in rules {
                for matches in alternatives(rule)? {
                    join(&mut all, matches)?;
                }
            }
            Ok(all)
        }
        Rule::All(rules) => {
            let mut all = vec![Matches::default()];
            for rule in rules {
                let more = alternatives(rule)?;
                let mut both = Vec::new();
                for one in &all {
                    for other in &more {
                        join(&mut both, and(one, other)?)?;
                    }
                }
                all = both;
            }
            Ok(all)
        }
    }
}

/// Adds an alternative, merging two that differ only in their hosts or paths.
fn join(all: &mut Vec<Matches>, new: Matches) -> Parsed<()> {
    if all.contains(&new) {
        return Ok(());
    }
    for old in all.iter_mut() {
        let given = !old.hosts.is_empty() && !new.hosts.is_empty();
        let hosts = Matches { hosts: old.hosts.clone(), ..new.clone() };
        if given && hosts == *old {
            add(&mut old.hosts, new.hosts);
            return Ok(());
        }
        let given = !old.paths.is_empty() && !new.paths.is_empty();
        let paths = Matches { paths: old.paths.clone(), ..new.clone() };
        if given && paths == *old {
            add(&mut old.paths, new.paths);
            return Ok(());
        }
    }
    all.push(new);
    if all.len() > limits::MAX_ROUTES {
        Err("expected a rule with fewer alternatives".to_owned())
    } else {
        Ok(())
    }
}

fn add<T: PartialEq>(list: &mut Vec<T>, more: Vec<T>) {
    for item in more {
        if !list.contains(&item) {
            list.push(item);
        }
    }
}

/// Returns the conjunction of two sets of conditions.
pub(crate) fn and(one: &Matches, other: &Matches) -> Parsed<Matches> {
    let methods = match (one.methods.is_empty(), other.methods.is_empty()) {
        (true, _) => other.methods.clone(),
        (_, true) => one.methods.clone(),
        (false, false) => one.methods.intersection(&other.methods).cloned().collect(),
    };
    if methods.is_empty() && !one.methods.is_empty() {
        return Err("the rule can never match: a request has only one method".to_owned());
    }
    let mut headers = one.headers.clone();
    add(&mut headers, other.headers.clone());
    let mut except_paths = one.except_paths.clone();
    add(&mut except_paths, other.except_paths.clone());
    Ok(Matches {
        hosts: either(&one.hosts, &other.hosts, "Host")?,
        paths: either(&one.paths, &other.paths, "Path")?,
        except_paths,
        methods,
        headers,
        clients: either(&one.clients, &other.clients, "ClientIP")?,
        ..Matches::default()
    })
}

fn either<T: Clone + PartialEq>(one: &[T], other: &[T], name: &str) -> Parsed<Vec<T>> {
    match (one, other) {
        ([], other) => Ok(other.to_vec()),
        (one, other) if other.is_empty() || one == other => Ok(one.to_vec()),
        _ => Err(format!("expected at most one {name} per alternative: separate them with ||")),
    }
}

pub(crate) fn condition(name: &str, values: &[String]) -> Parsed<Matches> {
    let none = Matches::default();
    if values.is_empty() {
        return Err(format!("expected a value for {name}, as in Host(`app.example.com`)"));
    }
    let text = values.join(",");
    Ok(match name {
        "host" | "hostheader" | "hostsni" => Matches {
            hosts: values.iter().map(|value| exact_host(value)).collect::<Parsed<_>>()?,
            ..none
        },
        "hostregexp" => {
            let hosts: Vec<Option<HostPattern>> =
                values.iter().map(|value| host_pattern(value)).collect::<Parsed<_>>()?;
            Matches {
                // A pattern that matches every host is no condition.
                hosts: hosts.into_iter().collect::<Option<_>>().unwrap_or_default(),
                ..none
            }
        }
        "path" | "pathprefix" => Matches { paths: paths(name, values)?, ..none },
        "method" => Matches { methods: values::methods(&text)?, ..none },
        "clientip" => Matches { clients: values::networks(&text)?, ..none },
        "header" | "headers" => match values {
            [name, value] => Matches {
                headers: vec![HeaderPattern {
                    name: values::header_name(name)?,
                    value: Some(value.clone()),
                    part: false,
                }],
                ..none
            },
            _ => {
                return Err(
                    "expected a name and a value, as in Header(`X-Version`, `2`)".to_owned()
                );
            }
        },
        "query" | "queryregexp" => {
            return Err("routing by query is not supported: use a path or a header".to_owned());
        }
        "pathregexp" | "headerregexp" | "headersregexp" => {
            return Err(
                "routing by regular expression is not supported: use PathPrefix, Path or Header"
                    .to_owned(),
            );
        }
        _ => {
            return Err(format!(
                "unknown condition {name}: expected Host, PathPrefix, Path, Method, Header or \
                 ClientIP"
            ));
        }
    })
}

fn only_paths() -> String {
    "expected ! only before Path and PathPrefix".to_owned()
}

fn except(name: &str, values: &[String]) -> Parsed<Matches> {
    match name {
        "path" | "pathprefix" => {
            Ok(Matches { except_paths: paths(name, values)?, ..Matches::default() })
        }
        _ => Err(only_paths()),
    }
}

fn exact_host(text: &str) -> Parsed<HostPattern> {
    match values::host(text)? {
        host @ HostPattern::Exact(_) => Ok(host),
        HostPattern::Suffix(_) | HostPattern::Prefix(_) => {
            Err(r"expected HostRegexp for wildcards, as in HostRegexp(`^.+\.example\.com$`)"
                .to_owned())
        }
    }
}

fn paths(name: &str, values: &[String]) -> Parsed<Vec<PathPattern>> {
    let kind = match name {
        "path" => PathPattern::Exact,
        _ => PathPattern::Text,
    };
    let read = |text: &String| {
        if text.contains('{') {
            Err("expected a path without {...}: routing by regular expression is not supported"
                .to_owned())
        } else {
            values::path(text).map(kind)
        }
    };
    values.iter().map(read).collect()
}

/// Parses a regular expression that is a simple wildcard: `{any:.+}.example.com` in Traefik 2,
/// `^.+\.example\.com$` in Traefik 3. Returns `None` if it matches every host.
pub(crate) fn host_pattern(text: &str) -> Parsed<Option<HostPattern>> {
    const ANYTHING: [&str; 7] =
        [".+", ".*", "[^.]+", "[a-z]+", "[a-z0-9]+", "[a-z0-9-]+", "[a-zA-Z0-9-]+"];
    let invalid = || r"expected a simple wildcard, as in ^.+\.example\.com$".to_owned();
    let text = text.trim_start_matches('^').trim_end_matches('$');
    // Traefik 2 puts named expressions in braces; the rest is literal.
    let (text, plain) = match (text.find('{'), text.find('}')) {
        (Some(from), Some(to)) if from < to => {
            let inner = text
                .get(from + 1..to)
                .unwrap_or_default()
                .split_once(':')
                .map_or(".+", |(_, expression)| expression);
            let around = (text.get(..from), text.get(to + 1..));
            let (Some(before), Some(after)) = around else {
                return Err(invalid());
            };
            (format!("{before}{inner}{after}"), true)
        }
        _ => (text.to_owned(), false),
    };
    if ANYTHING.contains(&text.as_str()) {
        return Ok(None);
    }
    let bare = |part: &str| if plain { part.to_owned() } else { part.replace("\\.", ".") };
    let wild = |part: &str| ANYTHING.iter().chain(&["(.+)", "(.*)"]).any(|known| *known == part);
    let dot = if plain { "." } else { "\\." };
    let cut = |from: usize| (text.get(..from), text.get(from + dot.len()..));
    let places: Vec<usize> = text.match_indices(dot).map(|(at, _)| at).collect();
    for at in places {
        let (Some(before), Some(after)) = cut(at) else {
            continue;
        };
        let pattern = match (wild(before), wild(after)) {
            (true, false) => format!("*.{}", bare(after)),
            (false, true) => format!("{}.*", bare(before)),
            _ => continue,
        };
        return values::host(&pattern).map(Some).map_err(|_| invalid());
    }
    if text.contains(['*', '+', '[', '(']) {
        Err(invalid())
    } else {
        values::host(&bare(&text)).map(Some).map_err(|_| invalid())
    }
}
