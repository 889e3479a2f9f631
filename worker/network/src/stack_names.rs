//! Finds the names that several stacks use on one network, so that each can mean its own service. Pure.

use std::collections::BTreeMap;
use weft_proto::assignment::ServiceRecord;

/// By stack: names, each with the one that it stands for in the tasks of that stack.
pub(crate) type StackNames = BTreeMap<String, Vec<(String, String)>>;

/// Looks among the services of a network for those like `shop_db`, whose alias `db` others have too.
pub(crate) fn find<'a>(services: impl Iterator<Item = &'a ServiceRecord> + Clone) -> StackNames {
    let mut holders: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for service in services.clone() {
        for alias in &service.aliases {
            let names = holders.entry(alias.as_str().to_ascii_lowercase()).or_default();
            names.push(service.name.as_str());
        }
    }
    holders.retain(|_, names| names.len() > 1);
    // The name of a service takes precedence over every alias.
    holders.retain(|alias, _| {
        !services.clone().any(|it| it.name.as_str().eq_ignore_ascii_case(alias))
    });
    let mut found = StackNames::new();
    for (alias, names) in &holders {
        let explicit: Vec<_> = names.iter().filter(|it| stack_of(it, alias).is_none()).collect();
        for name in names {
            let Some(stack) = stack_of(name, alias) else { continue };
            // A stack that gives the alias to a second service of its own shares it on purpose.
            let prefix = format!("{stack}_");
            if explicit.iter().any(|other| other.starts_with(&prefix)) {
                continue;
            }
            found.entry(stack.to_owned()).or_default().extend([
                (alias.clone(), (*name).to_owned()),
                (format!("tasks.{alias}"), format!("tasks.{name}")),
            ]);
        }
    }
    found
}

/// Returns the stack in which the service of this name is called `alias`.
fn stack_of<'a>(name: &'a str, alias: &str) -> Option<&'a str> {
    let (start, end) = name.split_at_checked(name.len().checked_sub(alias.len())?)?;
    if !end.eq_ignore_ascii_case(alias) {
        return None;
    }
    start.strip_suffix('_')
}
