//! Reads `links` and `external_links`. As in Compose, an alias is known only to the service that
//! declares it, so two services can mean different databases by `db`.

use crate::field::Field;
use crate::labels::label;
use crate::scope::Scope;
use crate::{Condition, Dependency, Service, object_name};
use weft_proto::DnsName;
use weft_proto::spec::LINK_LABEL_PREFIX;

/// Adds the aliases to the spec, and starts the service after those that it links to.
pub(crate) fn read(entry: Field<'_>, scope: &Scope<'_>, service: &mut Service) {
    for (key, external) in [("links", false), ("external_links", true)] {
        let Some(node) = entry.node.get(key) else { continue };
        for item in Field::new(key, node, entry.report).items() {
            let Some(text) = item.text() else { continue };
            let (name, alias) = text.split_once(':').unwrap_or((text, ""));
            let target = if external {
                item.hint(format!(
                    "{name} resolves only if a service has this name, alias or container_name on \
                     one of the networks of {}",
                    service.name
                ));
                name.to_owned()
            } else if scope.services.contains(name) {
                if service.after.iter().all(|known| known.service != name) {
                    let condition = Condition::Started;
                    service.after.push(Dependency {
                        service: name.to_owned(),
                        condition,
                        required: true,
                    });
                }
                // Its short name may also be that of another stack's service.
                object_name::of_service(scope.stack, name)
            } else {
                // Docker ignores the key in stacks, so it may be outdated.
                item.hint(format!("there is no service {name} to link to"));
                continue;
            };
            if alias.is_empty() || alias == name {
                continue;
            }
            if let Err(error) = alias.parse::<DnsName>() {
                item.hint(format!("this alias will not resolve: {error}"));
                continue;
            }
            let options = service.spec.task.get_or_insert_default().options.get_or_insert_default();
            let link = label(&format!("{LINK_LABEL_PREFIX}{alias}"), &target);
            options.labels.retain(|known| known.key != link.key);
            options.labels.push(link);
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::fixture::stack;
    use weft_proto::spec::TaskSpec;

    fn tasks(services: &str) -> Vec<(String, TaskSpec)> {
        let services = stack(&format!("services:\n{services}")).unwrap().services;
        let read = |service: crate::Service| {
            let mut task = service.spec.task.unwrap();
            task.networks.clear();
            (service.name, task.try_into().unwrap())
        };
        services.into_iter().map(read).collect()
    }

    #[test]
    fn a_link_gives_its_own_service_an_alias_and_an_order() {
        let tasks = tasks(
            " a: {image: a, links: ['one:db', two], external_links: ['old_cache:cache']}\n \
             b: {image: a, links: ['two:db', 'gone:x']}\n one: {image: a}\n two: {image: a}",
        );
        let found: Vec<(&str, Vec<_>)> =
            tasks.iter().map(|(name, task)| (name.as_str(), task.links().collect())).collect();
        let a = ("a", vec![("cache", "old_cache"), ("db", "shop_one")]);
        assert_eq!(found, [("one", vec![]), ("two", vec![]), a, ("b", vec![("db", "shop_two")])]);
    }

    #[test]
    fn a_new_link_restarts_no_task() {
        let with =
            |keys: &str| tasks(&format!(" db: {{image: a}}\n a: {{image: a, {keys}}}")).remove(1).1;
        assert!(with("links: ['db:pg']").keeps_tasks_of(&with("")));
        assert!(with("").keeps_tasks_of(&with("links: ['db:pg']")));
        assert!(!with("labels: [a=b]").keeps_tasks_of(&with("")));
    }
}
