//! Parses the output of `iptables-save`. Pure.

use super::ruleset::{Action, Chain, Condition, Field, Hook, Rule, Table, Tool};
use weft_kernel::nft;

impl Table {
    /// Parses all tables that the variant of iptables called `program` has saved.
    pub fn from_iptables_save(program: &str, saved: &str) -> Vec<Table> {
        let family = if program.starts_with("ip6") { nft::Family::Ip6 } else { nft::Family::Ip };
        let mut tables: Vec<Table> = Vec::new();
        for line in saved.lines() {
            if let Some(name) = line.strip_prefix('*') {
                let (id, tool) =
                    (nft::Table::new(family, name), Tool::Iptables(program.to_owned()));
                tables.push(Table { id, tool, chains: Default::default() });
            } else if let Some(table) = tables.last_mut() {
                table.add_line(&words(line));
            }
        }
        tables
    }

    fn add_line(&mut self, words: &[&str]) {
        match words {
            ["-A", chain, options @ ..] => {
                if let Some(chain) = self.chains.get_mut(*chain) {
                    chain.rules.extend(rule(options));
                }
            }
            [name, policy, ..] if name.starts_with(':') => {
                let name = name.trim_start_matches(':');
                let hook = match name {
                    "PREROUTING" => Some(Hook::Arrival),
                    "INPUT" => Some(Hook::Input),
                    "FORWARD" => Some(Hook::Forward),
                    _ => None,
                };
                // ufw leaves other chains behind when it is disabled.
                match name {
                    "ufw-user-input" | "ufw6-user-input" => self.tool = Tool::Ufw,
                    "INPUT_ZONES" => self.tool = Tool::Firewalld,
                    _ => {}
                }
                let chain = Chain { hook, drops_by_default: *policy == "DROP", rules: Vec::new() };
                self.chains.insert(name.to_owned(), chain);
            }
            _ => {}
        }
    }
}

/// Splits a line at spaces. Quoted text, which only comments and log prefixes have, is left out.
pub(super) fn words(line: &str) -> Vec<&str> {
    let (mut quoted, mut escaped) = (false, false);
    let is_separator = |c: char| {
        quoted ^= c == '"' && !escaped;
        escaped = c == '\\' && !escaped;
        quoted || c == '"' || c == ' '
    };
    line.split(is_separator).filter(|word| !word.is_empty()).collect()
}

/// Parses the options of a rule; `None` if it has no target.
pub(super) fn rule(mut options: &[&str]) -> Option<Rule> {
    let mut conditions = Vec::new();
    loop {
        let negated = options.first() == Some(&"!");
        let (option, rest) = options.get(usize::from(negated)..)?.split_first()?;
        let next = rest.iter().position(|word| word.starts_with('-') || *word == "!");
        let (arguments, rest) = rest.split_at(next.unwrap_or(rest.len()));
        options = rest;
        let action = match (*option, arguments) {
            ("-j", ["ACCEPT"]) => Action::Accept,
            ("-j", ["DROP" | "REJECT"]) => Action::Drop,
            ("-j", ["RETURN"]) => Action::Return,
            ("-j", [chain]) => Action::Jump((*chain).to_owned()),
            ("-g", [chain]) => Action::Goto((*chain).to_owned()),
            _ => {
                conditions.extend(condition(option, arguments, negated));
                continue;
            }
        };
        return Some(Rule { conditions, action });
    }
}

/// Parses one option; `None` if it holds for any client that does not flood the port.
fn condition(option: &str, arguments: &[&str], negated: bool) -> Option<Condition> {
    let field = match option {
        "-m" | "--comment" | "--limit" | "--limit-burst" => return None,
        // Of the module `recent`, which `ufw limit` uses. Its tests are unknown conditions.
        "--set" | "--name" | "--mask" | "--rsource" => return None,
        "-p" => Field::Protocol,
        "-s" | "--src-range" => Field::Source,
        "-d" | "--dst-range" => Field::Destination,
        "-i" => Field::InputLink,
        "-o" => Field::OutputLink,
        "--sport" | "--sports" => Field::SourcePort,
        "--dport" | "--dports" => Field::Port,
        "--ctorigdst" => Field::OriginalDestination,
        "--ctorigdstport" => Field::OriginalPort,
        "--ctstate" | "--state" | "--ctdir" => Field::Connection,
        "--dst-type" => Field::DestinationType,
        "--tcp-flags" => {
            let flags = arguments.last().and_then(|flags| Field::TcpFlags.parse(flags));
            return Some(Condition::new(Field::TcpFlags, flags.map(|one| vec![one]), negated));
        }
        // The client has not been seen before.
        "--update" | "--rcheck" if !negated => {
            return Some(Condition::new(Field::Source, Some(Vec::new()), false));
        }
        _ => return Some(Condition::Unknown),
    };
    let list = arguments.first().map(|list| list.split(','));
    let values = list.and_then(|list| list.map(|text| field.parse(text)).collect());
    Some(Condition::new(field, values, negated))
}
