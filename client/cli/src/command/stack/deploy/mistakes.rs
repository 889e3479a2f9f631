//! Finds what makes a deployment valid, but hardly what its user means.

use crate::command::stack::deploy::args::DeployArgs;
use crate::command::stack::diff::Cluster;
use crate::command::stack::files;
use crate::fetch::Deployed;
use crate::multi_target::collect_together;
use crate::{fetch, output};
use std::collections::BTreeSet;
use weft_client::Client;
use weft_proto::spec::{Labels, RUN_LABEL, SecretOrConfigKind, ServiceSpec, stack_of};
use weft_routes::{Context, PLACEHOLDER_PORT, host_patterns};
use weft_stack::{File, Stack};

/// Returns the likely mistakes.
pub(super) fn find(deployed: &Deployed, stack: &Stack, args: &DeployArgs) -> Vec<String> {
    let emptied = stack.services.iter().filter_map(|service| {
        Some(service.emptied_values(&deployed.service(&stack.name, &service.spec.name)?.0.spec))
    });
    let mut mistakes: Vec<_> = emptied.flatten().map(|problem| problem.to_string()).collect();
    let specs = deployed.services.iter().map(|(service, _)| &service.spec);
    let own = specs.filter(|it| {
        stack_of(&it.labels) == Some(&stack.name) && !it.labels.contains_key(RUN_LABEL)
    });
    let own: Vec<&ServiceSpec> = own.collect();
    let review = stack.review_variables(&own);
    files::print_hints(&review.hints);
    mistakes.extend(review.mistakes);
    match dropped_routes(own, stack, args.prune) {
        Some(Dropped::WithTheRest(text)) => mistakes.push(text),
        Some(Dropped::Alone(text)) => output::warnings(&[text]),
        None => {}
    }
    mistakes
}

/// Describes the configs whose content unset variables would shorten. Secrets cannot be read back.
pub(super) async fn emptied_configs(
    client: &Client,
    cluster: &Cluster,
    stack: &Stack,
) -> anyhow::Result<Vec<String>> {
    let configs = stack.files.iter().filter(|it| it.kind == SecretOrConfigKind::Config);
    let exposed =
        configs.filter(|it| !it.unset.is_empty() && cluster.file(it.kind, &it.spec.name).is_some());
    let check = async |file: &File| {
        let found = fetch::secrets_or_configs(client, file.kind, &file.spec.name).await?;
        let problem = found.first().and_then(|(old, _)| file.emptied_content(old.data()?));
        anyhow::Ok(problem.map(|problem| problem.to_string()))
    };
    Ok(collect_together(exposed, check).await?.into_iter().flatten().collect())
}

/// Describes host names that the stack would stop serving.
enum Dropped {
    Alone(String),
    /// The files have none of the stack's other services either.
    WithTheRest(String),
}

fn dropped_routes(old: Vec<&ServiceSpec>, stack: &Stack, prune: bool) -> Option<Dropped> {
    let is_absent = |old: &&ServiceSpec| !stack.has(old.name.as_str());
    let selected: BTreeSet<&str> = stack.services.iter().map(|it| it.spec.name.as_str()).collect();
    let stays =
        |old: &&ServiceSpec| !(selected.contains(old.name.as_str()) || prune && is_absent(old));
    let new = stack.services.iter().flat_map(|service| {
        hosts(&service.spec.labels.iter().map(|it| (it.key.clone(), it.value.clone())).collect())
    });
    let served: BTreeSet<_> =
        old.iter().copied().filter(stays).flat_map(|it| hosts(&it.labels)).chain(new).collect();
    let lost_by = |old: &ServiceSpec| &hosts(&old.labels) - &served;
    let lost: BTreeSet<_> = old.iter().flat_map(|old| lost_by(old)).collect();
    lost.first()?;
    let text = format!(
        "with these files, stack {} no longer serves {}",
        stack.name,
        Vec::from_iter(lost).join(", ")
    );
    let rest: Vec<_> =
        old.into_iter().filter(|old| is_absent(old) || lost_by(old).is_empty()).collect();
    if rest.is_empty() || !rest.iter().all(is_absent) {
        return Some(Dropped::Alone(text));
    }
    Some(Dropped::WithTheRest(format!(
        "{text}, and they lack {}, as if they were another project's: check the directory and the \
         name of the stack",
        Vec::from_iter(rest.iter().map(|old| old.name.as_str())).join(", ")
    )))
}

pub(super) fn hosts(labels: &Labels) -> BTreeSet<String> {
    let context = Context { ports: vec![PLACEHOLDER_PORT], ..Context::default() };
    let routes = weft_routes::read(labels, &context).routes;
    routes.iter().flat_map(host_patterns).map(|pattern| pattern.host().to_owned()).collect()
}
