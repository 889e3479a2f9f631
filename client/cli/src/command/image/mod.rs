//! `weft image`.

pub(crate) mod archive;
pub(crate) mod dockerfile;
pub(crate) mod engine;
pub(crate) mod export;
mod inbox;
pub(crate) mod push;
pub(crate) mod upload;

use crate::cli_context::CliContext;
use crate::command::image::archive::SavedImage;
use crate::command::image::engine::EngineArgs;
use crate::command::image::export::Export;
use crate::command::image::push::Push;
use crate::interrupt::Interrupt;
use crate::multi_target::{each, each_together};
use crate::output::FormatArgs;
use crate::output::row_format::DisplayFields;
use crate::render::image::{self as render, ImageRow};
use crate::{fetch, output};
use anyhow::{Context, bail};
use clap::{Args, Subcommand};
use std::fs::File;
use std::io::{self, IsTerminal};
use std::path::PathBuf;
use weft_client::{Client, RequestError};
use weft_proto::object::StoredImage;
use weft_proto::spec::ImageRef;
use weft_proto::{Name, wire};

const PUSH_EXAMPLES: &str = "\
Examples:
  # Run an image of this machine on all nodes, without a registry
  docker build -t app:1 .
  weft image push app:1
  weft service create --name app --image app:1

  # Push an image that another machine has
  ssh builder docker save app:1 | weft image push --input - app:1";

/// Subcommands of `weft image`.
#[derive(Debug, Subcommand)]
pub(crate) enum ImageCommand {
    /// Send an image from this machine to the managers, from which nodes pull it
    Push(PushArgs),
    /// List the images that the managers store
    #[command(visible_alias = "list")]
    Ls(LsArgs),
    /// Remove one or more stored images
    #[command(visible_alias = "remove")]
    Rm(RmArgs),
    /// Remove replaced and cached images, and old tags that would expire, that no service runs or could roll back to
    Prune(PruneArgs),
}

/// Options of `weft image push`.
#[derive(Debug, Args)]
#[command(after_long_help = PUSH_EXAMPLES)]
pub(crate) struct PushArgs {
    /// Image in this machine's Docker or Podman, e.g. app:1
    #[arg(value_name = "IMAGE")]
    image: ImageRef,
    /// Name in the cluster [default: IMAGE]
    #[arg(long, value_name = "NAME")]
    name: Option<ImageRef>,
    /// Store it for the services of one stack only [default: the stack that you are limited to]
    #[arg(long, value_name = "STACK")]
    stack: Option<Name>,
    /// Read an archive of "docker save" instead of asking the engine; - is standard input
    #[arg(short, long, value_name = "FILE")]
    input: Option<PathBuf>,
    #[command(flatten)]
    engine: EngineArgs,
}

/// Options of `weft image ls`.
#[derive(Debug, Args)]
pub(crate) struct LsArgs {
    /// Only display image IDs
    #[arg(short, long)]
    quiet: bool,
    #[command(flatten)]
    output: FormatArgs,
}

/// Options of `weft image rm`.
#[derive(Debug, Args)]
pub(crate) struct RmArgs {
    /// Image names, IDs or unique digest prefixes
    #[arg(required = true, value_name = "IMAGE")]
    targets: Vec<String>,
    /// Stack that the images were pushed for
    #[arg(long, value_name = "STACK")]
    stack: Option<Name>,
    /// Free the name of an image that is in use; its data stays until nothing uses it
    #[arg(short, long)]
    force: bool,
}

/// Options of `weft image prune`.
#[derive(Debug, Args)]
pub(crate) struct PruneArgs {
    /// Also remove unused images that still have their name
    #[arg(short, long)]
    all: bool,
}

pub(super) async fn run(context: &CliContext, command: ImageCommand) -> anyhow::Result<()> {
    match command {
        ImageCommand::Push(args) => {
            let note = "push it again to continue where this stopped";
            Interrupt::listen()?.during(note, push(context, args)).await
        }
        ImageCommand::Ls(args) => ls(context, &args).await,
        ImageCommand::Rm(args) => rm(context, args).await,
        ImageCommand::Prune(args) => prune(context, &args).await,
    }
}

async fn push(context: &CliContext, args: PushArgs) -> anyhow::Result<()> {
    let PushArgs { image, name, stack, input, engine } = args;
    let id = image.as_str().trim_start_matches("sha256:");
    let is_id = id.len() >= 12 && id.bytes().all(|digit| digit.is_ascii_hexdigit());
    if name.is_none() && (is_id || image.digest().is_some()) {
        bail!("{image} is no name to push it as: add --name, e.g. --name app:1");
    }
    let name = name.unwrap_or_else(|| image.clone());
    let mut client = context.connect().await?;
    let push = |images| Push::new(context, &name, stack.as_ref(), images);
    let push = if let Some(path) = input {
        push(read_archive(path, image).await?)
    } else {
        let engine = engine.find()?;
        // Without a tag, engines export all tags of the repository.
        let source = if is_id || image.digest().is_some() {
            image.as_str().to_owned()
        } else {
            format!("{}:{}", image.repository(), image.tag().unwrap_or_default())
        };
        match Export::begin(&engine, &source).await {
            Some(export) => push(export.images.clone()).completed_by(export),
            None => push(engine.save(&source, &image).await?),
        }
    };
    let stored = push.run(&mut client).await?;
    output::text(&format!("{}@{}", stored.name, stored.digest))
}

async fn read_archive(path: PathBuf, image: ImageRef) -> anyhow::Result<Vec<SavedImage>> {
    let read = move || {
        if path.as_os_str() != "-" {
            let file = File::open(&path).map_err(anyhow::Error::from);
            let saved = file.and_then(|file| SavedImage::from_stream(file, &image));
            return saved.with_context(|| format!("cannot read {}", path.display()));
        }
        if io::stdin().is_terminal() {
            bail!(
                "--input - reads from a pipe, as in: docker save {image} | weft image push --input - {image}"
            );
        }
        SavedImage::from_stream(io::stdin(), &image).context("cannot read standard input")
    };
    tokio::task::spawn_blocking(read).await?
}

async fn ls(context: &CliContext, args: &LsArgs) -> anyhow::Result<()> {
    let rows = rows(fetch::images(&context.connect().await?).await?)?;
    if args.quiet && !args.output.is_json() {
        return output::lines(&rows.iter().map(|row| row.id).collect::<Vec<_>>());
    }
    let table = |rows: &[ImageRow]| render::table(rows, context.now(), args.output.shows_all());
    args.output.print(&rows, |_| DisplayFields::new(), table)
}

fn rows(response: wire::ListImagesResponse) -> anyhow::Result<Vec<ImageRow>> {
    let rows = response.images.into_iter().map(|listing| render::row(listing, response.managers));
    Ok(rows.collect::<Result<_, _>>()?)
}

async fn rm(context: &CliContext, args: RmArgs) -> anyhow::Result<()> {
    let client = context.connect().await?;
    let stack = args.stack.map(|stack| stack.to_string()).unwrap_or_default();
    // One at a time: a name and an ID may stand for the same image.
    each(args.targets, async |target| {
        let request = wire::RemoveImageRequest { target, stack: stack.clone(), force: args.force };
        print_removed(remove(&client, request).await?)
    })
    .await
}

async fn prune(context: &CliContext, args: &PruneArgs) -> anyhow::Result<()> {
    let client = context.connect().await?;
    let mut listed = fetch::images(&client).await?;
    let surplus = std::mem::take(&mut listed.surplus_ids);
    let unused = rows(listed)?.into_iter().filter(|row| row.used_by.is_empty());
    let (named, nameless): (Vec<_>, Vec<_>) =
        unused.partition(|row| row.current && !args.all && !surplus.contains(&row.id.to_string()));
    if !named.is_empty() {
        eprintln!(
            "Keeping {} unused, since they have a name; --all removes them too.",
            named.len()
        );
    }
    let send = async |row: ImageRow| {
        let request = wire::RemoveImageRequest { target: row.id.to_string(), ..Default::default() };
        remove(&client, request).await
    };
    each_together(nameless, send, print_removed).await
}

async fn remove(
    client: &Client,
    request: wire::RemoveImageRequest,
) -> anyhow::Result<wire::RemoveImageResponse> {
    Ok(client.control().remove_image(request).await.map_err(RequestError::from)?.into_inner())
}

fn print_removed(response: wire::RemoveImageResponse) -> anyhow::Result<()> {
    for (verb, images) in [("Untagged", response.untagged), ("Deleted", response.removed)] {
        for image in images {
            let image = StoredImage::try_from(image)?;
            output::text(&format!("{verb}: {}@{}", image.name, image.digest))?;
        }
    }
    Ok(())
}
