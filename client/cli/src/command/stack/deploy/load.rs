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
    let listed = fetch::secrets_or_configs(client, SecretOrConfigKind::Secret, "").await;
    if listed.as_ref().is_err_and(is_denied) {
        // It tells a viewer that the deployment is refused, and not just this listing.
        fetch::deployed_with_values(client).await?;
    }
    for (secret, _) in listed? {
        secrets.add_existing(stack, &secret.spec);
    }
    Ok(())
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

    #[tokio::test]
    async fn a_viewer_is_told_that_the_deployment_is_refused() {
        let role = wire::UserRole::Viewer.into();
        let cluster = FakeCluster::default()
            .fails("ListSecrets", Status::permission_denied("no"))
            .returns("ListServices", &wire::ListServicesResponse { role, ..Default::default() });
        let client = Client::new(cluster.channel());
        let error = add_stored(&client, "shop", &mut SecretVariables::default()).await.unwrap_err();
        assert!(error.to_string().contains("deploying stacks is not permitted"), "{error}");
    }
}
