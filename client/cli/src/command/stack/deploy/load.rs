//! Reads the files of a deployment, with the secret variables that its stack has stored.

use crate::cli_context::CliContext;
use crate::command::stack::deploy::args::DeployArgs;
use crate::command::stack::files;
use crate::fetch;
use weft_client::{Client, is_denied};
use weft_proto::spec::SecretOrConfigKind;
use weft_stack::{SecretVariables, Stack};

pub(super) async fn connect_and_read(
    context: &CliContext,
    args: &DeployArgs,
) -> anyhow::Result<(Client, Stack)> {
    let mut secrets = args.files.secret_env.read()?;
    let connected = async {
        let client = context.connect().await?;
        add_stored(&client, args.stack.as_str(), &mut secrets).await?;
        anyhow::Ok(client)
    };
    let connected = connected.await;
    match (connected, read(args, &secrets)) {
        // The files may only lack the stored variables, but their problems need no cluster to be mended.
        (Err(unreachable), Err(problems)) => {
            eprintln!("{}", crate::error::message(&unreachable));
            Err(problems)
        }
        (client, stack) => Ok((client?, stack?)),
    }
}

async fn add_stored(
    client: &Client,
    stack: &str,
    secrets: &mut SecretVariables,
) -> anyhow::Result<()> {
    match fetch::secrets_or_configs(client, SecretOrConfigKind::Secret, "").await {
        Ok(found) => found.iter().for_each(|(secret, _)| secrets.add_existing(stack, &secret.spec)),
        // Viewers may not list secrets, but may make dry runs of stacks that have none.
        Err(error) if is_denied(&error) && !has_variables(client, stack).await? => {}
        Err(error) => return Err(error),
    }
    Ok(())
}

async fn has_variables(client: &Client, stack: &str) -> anyhow::Result<bool> {
    let services = fetch::deployed(client).await?.services;
    let specs = services.iter().map(|(service, _)| &service.spec);
    let own = specs.filter(|spec| weft_proto::spec::stack_of(&spec.labels) == Some(stack));
    Ok(own.flat_map(|spec| &spec.task.files).any(|file| file.is_variable()))
}

fn read(args: &DeployArgs, secrets: &SecretVariables) -> anyhow::Result<Stack> {
    let project = args.files.read_as(args.stack.as_str(), secrets)?;
    files::print_hints(&project.hints);
    let stack = project.stack(args.stack.as_str(), &args.profile, files::SOURCES)?;
    files::print_hints(&stack.hints);
    if let Some(name) = project.name().filter(|name| *name != stack.name) {
        eprintln!(
            "weft: the file's project name is {name}, but the stack is deployed as {}",
            stack.name
        );
    }
    Ok(stack)
}

#[cfg(test)]
mod tests {
    use super::*;
    use tonic::Status;
    use weft_client::fake::FakeCluster;
    use weft_proto::wire;

    async fn add_with(listing_error: Status) -> anyhow::Result<()> {
        let cluster = FakeCluster::default()
            .fails("ListSecrets", listing_error)
            .returns("ListServices", &wire::ListServicesResponse::default());
        add_stored(&Client::new(cluster.channel()), "shop", &mut SecretVariables::default()).await
    }

    #[tokio::test]
    async fn only_a_viewer_goes_on_without_the_names_of_the_stored_variables() {
        assert!(add_with(Status::permission_denied("no")).await.is_ok());
        assert!(add_with(Status::internal("broken")).await.is_err());
    }
}
