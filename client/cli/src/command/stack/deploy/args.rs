//! Options of `weft stack deploy`.

use crate::command::image::engine::EngineArgs;
use crate::command::stack::files::FileArgs;
use crate::convergence::wait::WaitArgs;
use clap::{Args, ValueEnum};
use weft_proto::Name;

const EXAMPLES: &str = "\
Examples:
  # Build what has a Dockerfile, and create or update the stack shop
  weft stack deploy -c compose.yaml shop

  # Add an override file, and remove services that are no longer in the files
  weft stack deploy -c compose.yaml -c production.yaml --prune shop

  # Keep the passwords of an env file secret; later deployments need not have it
  weft stack deploy --secret-env-file production.env shop

  # On the machine that runs the Compose project shop, replace it by a stack
  weft stack deploy --take-over shop

  # Preview the changes, and check that managers would accept them
  weft stack deploy -c compose.yaml --dry-run shop

  # Also update services whose image tag, such as latest, has moved
  weft stack deploy -c compose.yaml --resolve-image always shop";

/// Options of `weft stack deploy`.
#[derive(Debug, Args)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct DeployArgs {
    /// Stack name, used as the prefix of its service and network names
    #[arg(value_name = "STACK")]
    pub(super) stack: Name,
    #[command(flatten)]
    pub(super) files: FileArgs,
    /// Enable a profile, or * for all profiles (repeatable) [default: those in COMPOSE_PROFILES]
    #[arg(long, value_name = "PROFILE")]
    pub(super) profile: Vec<String>,
    /// Remove services that are no longer in the files; services of inactive profiles are kept
    #[arg(long)]
    pub(super) prune: bool,
    /// Deploy only this service of the files, and the jobs that it waits for (repeatable)
    #[arg(long, value_name = "SERVICE", conflicts_with = "prune")]
    pub(super) service: Vec<String>,
    /// Description of the release, for "weft stack history"
    #[arg(short, long, value_name = "TEXT", allow_hyphen_values = true)]
    pub(super) message: Option<String>,
    /// Replace only this many tasks of each service, until "weft stack promote"
    #[arg(long, value_name = "TASKS", value_parser = clap::value_parser!(u32).range(1..))]
    pub(super) canary: Option<u32>,
    /// Replace the Compose project of the same name on this machine, and keep its data; if the
    /// release fails, the project runs again
    #[arg(long, conflicts_with_all = ["service", "canary", "detach"])]
    pub(super) take_over: bool,
    /// Show which objects and keys would change without making changes
    #[arg(long)]
    pub(super) dry_run: bool,
    /// Also build the images that a registry has, or that were pushed
    #[arg(long)]
    pub(super) build: bool,
    /// Build nothing, and use the images that were last pushed
    #[arg(long, conflicts_with = "build")]
    pub(super) no_build: bool,
    /// Build nothing, and use the images that the same services run in this stack, such as staging
    #[arg(long, value_name = "STACK", conflicts_with_all = ["build", "no_build"])]
    pub(super) images_from: Option<Name>,
    /// Deploy although it looks like a mistake, such as a missing variable, a plain value for a
    /// secret one, a renamed volume or another project's file; without it, the refusal lists all
    /// that it accepts
    #[arg(long)]
    pub(super) force: bool,
    #[command(flatten)]
    pub(super) engine: EngineArgs,
    /// When to query the registry to resolve image digests
    #[arg(long, value_enum, value_name = "WHEN", default_value = "changed")]
    pub(super) resolve_image: ResolveImage,
    /// Store your "docker login" credentials for the images' registries with the services (see also
    /// "weft registry login")
    #[arg(long)]
    pub(super) with_registry_auth: bool,
    #[command(flatten)]
    pub(super) wait: WaitArgs,
}

/// When to resolve image digests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum ResolveImage {
    /// For every image, so that services are updated when a tag has moved
    Always,
    /// Only for images that have changed in the files, or have pull_policy: always
    Changed,
}
