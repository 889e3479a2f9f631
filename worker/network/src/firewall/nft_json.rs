//! Parses the output of `nft --json list table`. Pure.

use super::FIREWALLD;
use super::ruleset::{Action, Chain, Condition, Field, Hook, Rule, Table, Tool, Value};
use serde_json::Value as Json;
use std::collections::BTreeMap;
use weft_kernel::nft;

/// Priority of destination NAT at the prerouting hook.
const DNAT_PRIORITY: i64 = -100;

/// The elements of named sets and maps.
type Sets<'a> = BTreeMap<&'a str, &'a [Json]>;

impl Table {
    /// Parses the listing of one table.
    pub fn from_nft_json(id: nft::Table, listing: &Json) -> Table {
        let objects = |kind: &'static str| {
            list(&listing["nftables"]).iter().filter_map(move |object| object.get(kind))
        };
        let sets: Sets<'_> = objects("set")
            .chain(objects("map"))
            .filter_map(|set| Some((set["name"].as_str()?, list(&set["elem"]))))
            .collect();
        let mut chains: BTreeMap<_, _> = objects("chain")
            .filter_map(|one| Some((one["name"].as_str()?.to_owned(), chain(one))))
            .collect();
        for rule in objects("rule") {
            if let Some(chain) = rule["chain"].as_str().and_then(|name| chains.get_mut(name)) {
                chain.rules.extend(rules(list(&rule["expr"]), &sets));
            }
        }
        let tool = if id.name == FIREWALLD { Tool::Firewalld } else { Tool::Nft };
        Table { id, tool, chains }
    }
}

fn list(json: &Json) -> &[Json] {
    json.as_array().map_or(&[], Vec::as_slice)
}

fn chain(json: &Json) -> Chain {
    let before_dnat = json["type"] != "nat"
        && json["prio"].as_i64().is_some_and(|priority| priority < DNAT_PRIORITY);
    let hook = match json["hook"].as_str() {
        Some("prerouting") if before_dnat => Some(Hook::Arrival),
        Some("input") => Some(Hook::Input),
        Some("forward") => Some(Hook::Forward),
        _ => None,
    };
    Chain { hook, drops_by_default: json["policy"] == "drop", rules: Vec::new() }
}

/// Parses a rule. One with a verdict map becomes a rule for each element.
fn rules(statements: &[Json], sets: &Sets<'_>) -> Vec<Rule> {
    let mut conditions = Vec::new();
    for statement in statements {
        if let Some(action) = action(statement) {
            return vec![Rule { conditions, action }];
        }
        let Some((kind, body)) = statement.as_object().and_then(|one| one.iter().next()) else {
            continue;
        };
        match kind.as_str() {
            "counter" | "log" => {}
            // A single client stays below the limit.
            "limit" if body["inv"] != true => {}
            "match" => conditions.extend(match body["op"].as_str() {
                Some("==" | "in") => compare(&body["left"], &body["right"], false, sets),
                Some("!=") => compare(&body["left"], &body["right"], true, sets),
                _ => vec![Condition::Unknown],
            }),
            "vmap" => {
                let of_element = |element: &Json| {
                    let key = compare(&body["key"], &element[0], false, sets);
                    let conditions = [conditions.clone(), key].concat();
                    Some(Rule { conditions, action: action(&element[1])? })
                };
                return elements(&body["data"], sets).iter().filter_map(of_element).collect();
            }
            _ => conditions.push(Condition::Unknown),
        }
    }
    Vec::new()
}

fn action(statement: &Json) -> Option<Action> {
    let (kind, body) = statement.as_object()?.iter().next()?;
    let target = || body["target"].as_str().map(str::to_owned);
    match kind.as_str() {
        "accept" => Some(Action::Accept),
        "drop" | "reject" => Some(Action::Drop),
        "return" => Some(Action::Return),
        "jump" => target().map(Action::Jump),
        "goto" => target().map(Action::Goto),
        _ => None,
    }
}

/// Parses a comparison, with the protocol or family that it implies.
fn compare(left: &Json, right: &Json, negated: bool, sets: &Sets<'_>) -> Vec<Condition> {
    let header = left["payload"]["protocol"].as_str();
    let implied = header.and_then(|header| match header {
        "ip" => Some(Condition::is(Field::Family, "ipv4")),
        "ip6" => Some(Condition::is(Field::Family, "ipv6")),
        "th" | "ether" => None,
        protocol => Some(Condition::is(Field::Protocol, protocol)),
    });
    let compared = field(left).map_or(Condition::Unknown, |field| {
        let values = elements(right, sets).iter().map(|one| value(field, one)).collect();
        Condition::new(field, values, negated)
    });
    implied.into_iter().chain([compared]).collect()
}

fn field(json: &Json) -> Option<Field> {
    let (kind, body) = json.as_object()?.iter().next()?;
    let name = ["field", "key", "result"].iter().find_map(|key| body[key].as_str())?;
    let original = body["dir"] == "original";
    Some(match (kind.as_str(), name) {
        ("payload", "saddr") if body["protocol"] != "ether" => Field::Source,
        ("payload", "daddr") if body["protocol"] != "ether" => Field::Destination,
        ("payload", "sport") => Field::SourcePort,
        ("payload", "dport") => Field::Port,
        ("payload", "protocol" | "nexthdr") | ("meta", "l4proto") => Field::Protocol,
        ("meta", "nfproto") => Field::Family,
        ("meta", "iif" | "iifname") => Field::InputLink,
        ("meta", "oif" | "oifname") => Field::OutputLink,
        ("ct", "state" | "status" | "direction") => Field::Connection,
        ("ct", "proto-dst") if original => Field::OriginalPort,
        ("ct", "daddr" | "ip daddr" | "ip6 daddr") if original => Field::OriginalDestination,
        ("fib", "type") if body["flags"][0] == "daddr" => Field::DestinationType,
        _ => return None,
    })
}

/// Returns the elements of a named or anonymous set, of a list of flags, or the single value.
fn elements<'a>(json: &'a Json, sets: &Sets<'a>) -> &'a [Json] {
    let named = json.as_str().and_then(|name| sets.get(name.strip_prefix('@')?));
    let json = json.get("set").unwrap_or(json);
    let listed = json.as_array().map(Vec::as_slice);
    named.copied().or(listed).unwrap_or(std::slice::from_ref(json))
}

fn value(field: Field, json: &Json) -> Option<Value> {
    // An element with a comment, a counter or a timeout.
    let json = json.pointer("/elem/val").unwrap_or(json);
    let text = |json: &Json| json.as_str().map_or_else(|| json.to_string(), str::to_owned);
    if let Some(prefix) = json.get("prefix") {
        return field.parse(&format!("{}/{}", text(&prefix["addr"]), prefix["len"]));
    }
    if let Some(range) = json.get("range") {
        return field.parse(&format!("{}-{}", text(&range[0]), text(&range[1])));
    }
    field.parse(&text(json))
}
