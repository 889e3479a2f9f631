//! Parses the rules of Traefik's routers, like ``Host(`a`) && (PathPrefix(`/b`) || !Path(`/c`))``.

use crate::labels::values::Parsed;
use std::iter::Peekable;
use std::str::CharIndices;

/// Longest rule, in bytes.
const MAX_LENGTH: usize = 16 * 1024;
/// Maximum nesting depth of parentheses and negations.
const MAX_DEPTH: usize = 32;

/// A rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Rule {
    /// A condition, with its name in lower case.
    Is(String, Vec<String>),
    /// Negation.
    Not(Box<Rule>),
    /// Conjunction.
    All(Vec<Rule>),
    /// Disjunction.
    Any(Vec<Rule>),
}

/// Parses a rule.
pub(crate) fn parse(text: &str) -> Parsed<Rule> {
    if text.len() > MAX_LENGTH {
        return Err(format!("expected a rule of at most {MAX_LENGTH} bytes"));
    }
    let mut parser = Parser { text, rest: text.char_indices().peekable() };
    let rule = parser.any(0)?;
    match parser.next() {
        None => Ok(rule),
        Some(other) => Err(format!("expected && or || before {other:?}")),
    }
}

struct Parser<'a> {
    text: &'a str,
    rest: Peekable<CharIndices<'a>>,
}

impl Parser<'_> {
    /// Skips spaces, and peeks at the next character.
    fn peek(&mut self) -> Option<char> {
        while self.rest.next_if(|(_, c)| c.is_whitespace()).is_some() {}
        self.rest.peek().map(|(_, c)| *c)
    }

    fn next(&mut self) -> Option<char> {
        self.peek()?;
        self.rest.next().map(|(_, c)| c)
    }

    fn eat(&mut self, wanted: char) -> bool {
        let there = self.peek() == Some(wanted);
        if there {
            self.rest.next();
        }
        there
    }

    fn expect(&mut self, wanted: char) -> Parsed<()> {
        if self.eat(wanted) {
            Ok(())
        } else {
            match self.peek() {
                Some(other) => Err(format!("expected {wanted:?} before {other:?}")),
                None => Err(format!("expected {wanted:?} at the end")),
            }
        }
    }

    fn any(&mut self, depth: usize) -> Parsed<Rule> {
        let first = self.all(depth)?;
        let mut rules = vec![first];
        while self.eat('|') {
            self.expect('|')?;
            rules.push(self.all(depth)?);
        }
        Ok(single(rules, Rule::Any))
    }

    fn all(&mut self, depth: usize) -> Parsed<Rule> {
        let first = self.one(depth)?;
        let mut rules = vec![first];
        while self.eat('&') {
            self.expect('&')?;
            rules.push(self.one(depth)?);
        }
        Ok(single(rules, Rule::All))
    }

    fn one(&mut self, depth: usize) -> Parsed<Rule> {
        if depth > MAX_DEPTH {
            return Err(format!("expected at most {MAX_DEPTH} levels of nested parentheses"));
        }
        if self.eat('!') {
            return Ok(Rule::Not(Box::new(self.one(depth + 1)?)));
        }
        if self.eat('(') {
            let rule = self.any(depth + 1)?;
            self.expect(')')?;
            return Ok(rule);
        }
        self.peek();
        let mut name = String::new();
        while let Some((_, c)) = self.rest.next_if(|(_, c)| c.is_ascii_alphanumeric()) {
            name.push(c.to_ascii_lowercase());
        }
        if name.is_empty() {
            return Err("expected a condition, as in Host(`app.example.com`)".to_owned());
        }
        self.expect('(')?;
        let mut values = Vec::new();
        while !self.eat(')') {
            if !values.is_empty() {
                self.expect(',')?;
            }
            values.push(self.quoted()?);
        }
        Ok(Rule::Is(name, values))
    }

    /// A value in backticks or quotes.
    fn quoted(&mut self) -> Parsed<String> {
        let quote = self
            .next()
            .filter(|c| matches!(c, '`' | '"' | '\''))
            .ok_or("expected a value in backticks, as in Host(`app.example.com`)")?;
        let from = self.rest.peek().map_or(self.text.len(), |(at, _)| *at);
        let (end, _) = self
            .rest
            .find(|(_, c)| *c == quote)
            .ok_or_else(|| format!("expected {quote:?} after the value"))?;
        let text = self.text.get(from..end).unwrap_or_default();
        // Backslashes are literal only inside backticks.
        if quote == '`' {
            return Ok(text.to_owned());
        }
        // Go would read these as other characters.
        let is_code =
            |rest: &str| rest.starts_with(|c: char| c.is_ascii_digit() || "xuU".contains(c));
        if text.replace("\\\\", "").split('\\').skip(1).any(is_code) {
            return Err("expected backticks around a value with escapes".to_owned());
        }
        Ok(text.replace("\\\\", "\\"))
    }
}

fn single(mut rules: Vec<Rule>, join: fn(Vec<Rule>) -> Rule) -> Rule {
    match rules.pop() {
        Some(only) if rules.is_empty() => only,
        last => {
            rules.extend(last);
            join(rules)
        }
    }
}
