//! Converts a router's rule into match conditions, one set per alternative.

use super::matchers::Syntax;
use super::rule_parser::Rule;
use super::{matchers, rule_parser};
use crate::condition::Condition;
use crate::labels::limits;
use crate::labels::values::Parsed;
use crate::route::{HostPattern, Matches};

/// Maximum number of alternatives that a rule is split into. A rule with more stays in one piece.
const MAX_ALTERNATIVES: usize = 32;

/// What can be read of a rule.
#[derive(Debug)]
pub(crate) struct Alternatives {
    /// They match at least what the rule matches, and no more unless there is an error.
    pub(crate) matches: Vec<Matches>,
    /// What is wrong with the rule.
    pub(crate) error: Option<String>,
    /// See [`crate::Rank::has_host_expression`].
    pub(crate) has_host_expression: bool,
}

/// Parses a rule that has no errors.
pub(crate) fn read(text: &str) -> Parsed<Vec<Matches>> {
    let Alternatives { matches, error, .. } =
        Alternatives::of(rule_parser::parse(text), Syntax::Either);
    error.map_or(Ok(matches), Err)
}

impl Alternatives {
    pub(crate) fn of(rule: Parsed<Rule>, syntax: Syntax) -> Self {
        let mut reader = Reader { syntax, error: None, expressions: 0, has_host_expression: false };
        let condition = match rule {
            Ok(rule) => reader.condition(&rule, false),
            Err(error) => reader.unreadable(error),
        };
        let matches = split(&condition).unwrap_or_else(|| {
            let hosts = hosts_of(&condition).unwrap_or_default();
            vec![Matches { hosts, conditions: vec![condition], ..Matches::default() }]
        });
        Self { matches, error: reader.error, has_host_expression: reader.has_host_expression }
    }
}

struct Reader {
    syntax: Syntax,
    error: Option<String>,
    expressions: usize,
    has_host_expression: bool,
}

impl Reader {
    /// Moves negations down to the matchers, so that an unreadable one counts as met either way.
    fn condition(&mut self, rule: &Rule, negated: bool) -> Condition {
        match rule {
            Rule::Not(inner) => self.condition(inner, !negated),
            Rule::All(rules) | Rule::Any(rules) => {
                let parts = rules.iter().map(|rule| self.condition(rule, negated)).collect();
                if matches!(rule, Rule::All(_)) == negated {
                    Condition::Any(parts)
                } else {
                    Condition::All(parts)
                }
            }
            Rule::Is(name, values) => match self.matcher(name, values) {
                Ok(condition) if negated => Condition::Not(Box::new(condition)),
                Ok(condition) => condition,
                Err(error) => self.unreadable(error),
            },
        }
    }

    fn matcher(&mut self, name: &str, values: &[String]) -> Parsed<Condition> {
        // Counted before they are compiled, which takes time and memory.
        self.expressions += match name {
            "hostregexp" | "pathregexp" | "headerregexp" | "headersregexp" => values.len(),
            "queryregexp" => 1,
            _ => values.iter().filter(|value| value.contains(['{', '*'])).count(),
        };
        if self.expressions > limits::MAX_EXPRESSIONS {
            return Err(format!(
                "expected at most {} regular expressions",
                limits::MAX_EXPRESSIONS
            ));
        }
        let condition = matchers::read(name, values, self.syntax)?;
        self.has_host_expression |= name == "hostregexp" && condition != Condition::All(Vec::new());
        Ok(condition)
    }

    fn unreadable(&mut self, error: String) -> Condition {
        self.error.get_or_insert(error);
        Condition::Unreadable
    }
}

/// Splits a condition into alternatives that the table can index; `None` if there are too many.
fn split(condition: &Condition) -> Option<Vec<Matches>> {
    let mut all = Vec::new();
    if let Condition::Any(parts) = condition {
        for part in parts {
            for matches in split(part)? {
                join(&mut all, matches)?;
            }
        }
    } else if let Condition::All(parts) = condition {
        all.push(Matches::default());
        for part in parts {
            let more = split(part)?;
            for one in std::mem::take(&mut all) {
                for other in &more {
                    join(&mut all, and(one.clone(), other.clone()))?;
                }
            }
        }
    } else {
        all.push(single(condition.clone()));
    }
    Some(all)
}

fn single(condition: Condition) -> Matches {
    let mut matches = Matches::default();
    if let Condition::Hosts(hosts) = condition {
        matches.hosts = hosts;
    } else if let Condition::Paths(paths) = condition {
        matches.paths = paths;
    } else if let Condition::Methods(methods) = condition {
        matches.methods = methods;
    } else if let Condition::Header(header) = condition {
        matches.headers.push(header);
    } else if let Condition::Not(inner) = &condition
        && let Condition::Paths(paths) = &**inner
    {
        matches.except_paths.clone_from(paths);
    } else {
        matches.conditions.push(condition);
    }
    matches
}

/// Returns patterns that include every host that a condition matches; `None` if there are none.
fn hosts_of(condition: &Condition) -> Option<Vec<HostPattern>> {
    if let Condition::Hosts(hosts) = condition {
        Some(hosts.clone())
    } else if let Condition::All(parts) = condition {
        parts.iter().find_map(hosts_of)
    } else if let Condition::Any(parts) = condition {
        parts.iter().try_fold(Vec::new(), |mut all, part| {
            add(&mut all, hosts_of(part)?);
            Some(all)
        })
    } else {
        None
    }
}

/// Adds an alternative, merging two that differ only in their hosts or paths.
fn join(all: &mut Vec<Matches>, new: Matches) -> Option<()> {
    if all.contains(&new) {
        return Some(());
    }
    for old in all.iter_mut() {
        let given = !old.hosts.is_empty() && !new.hosts.is_empty();
        let hosts = Matches { hosts: old.hosts.clone(), ..new.clone() };
        if given && hosts == *old {
            add(&mut old.hosts, new.hosts);
            return Some(());
        }
        let given = !old.paths.is_empty() && !new.paths.is_empty();
        let paths = Matches { paths: old.paths.clone(), ..new.clone() };
        if given && paths == *old {
            add(&mut old.paths, new.paths);
            return Some(());
        }
    }
    all.push(new);
    (all.len() <= MAX_ALTERNATIVES).then_some(())
}

fn add<T: PartialEq>(list: &mut Vec<T>, more: Vec<T>) {
    for item in more {
        if !list.contains(&item) {
            list.push(item);
        }
    }
}

/// Returns the conjunction of two sets of conditions.
fn and(mut one: Matches, other: Matches) -> Matches {
    add(&mut one.headers, other.headers);
    add(&mut one.except_paths, other.except_paths);
    add(&mut one.conditions, other.conditions);
    let second = [
        both(&mut one.hosts, other.hosts).map(Condition::Hosts),
        both(&mut one.paths, other.paths).map(Condition::Paths),
        both(&mut one.methods, other.methods).map(Condition::Methods),
    ];
    add(&mut one.conditions, second.into_iter().flatten().collect());
    one
}

/// Fills an empty list. Returns the other list if both have to be checked.
fn both<T: Default + PartialEq>(one: &mut T, other: T) -> Option<T> {
    if *one == T::default() {
        *one = other;
        return None;
    }
    Some(other).filter(|other| *other != T::default() && other != one)
}
