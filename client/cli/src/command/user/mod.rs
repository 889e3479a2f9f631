//! `weft user`.

mod requests;
mod sign_in;

use crate::cli_context::CliContext;
use crate::command::user::requests::{fetch, send_update};
use crate::multi_target::{each, each_together};
use crate::output;
use crate::output::row_format::DisplayFields;
use crate::output::{DetailArgs, FormatArgs};
use crate::render::user as render;
use anyhow::{Context as _, bail};
use clap::{Args, Subcommand};
use std::path::{Path, PathBuf};
use weft_client::contexts::{Bundle, Remote};
use weft_client::{Control, RequestError, contexts};
use weft_pki::{PrivateKey, certificate_request};
use weft_proto::name::PlainName;
use weft_proto::object::{Allowance, RequiredClaim, UserRole};
use weft_proto::time::Timestamp;
use weft_proto::{Name, wire};

/// Subcommands of `weft user`: users with remote access to the cluster.
#[derive(Debug, Subcommand)]
pub(crate) enum UserCommand {
    /// Create a user and write their credentials bundle
    Create(CreateArgs),
    /// List users
    #[command(visible_alias = "list")]
    Ls(LsArgs),
    /// Display detailed information on one or more users
    Inspect(InspectArgs),
    /// Update a user's permissions, effective from their next request
    Update(UpdateArgs),
    /// Remove one or more users and close their open connections
    Rm(RmArgs),
    /// Renew the certificate of the current context's user, or write a new bundle for another user
    Renew(RenewArgs),
    /// Generate a user's password for the shared console, and end their sessions
    Password(sign_in::PasswordArgs),
    /// List who is signed in, to the shared console or with single sign-on
    Sessions(sign_in::SessionsArgs),
    /// End the sessions of a user or a person, with their open shells and logs
    SignOut(sign_in::SignOutArgs),
}

/// Options of `weft user create`.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  weft user create alice --role operator --out alice.weft\n\
                  \nOn the user's machine:\n  weft context import alice.weft\n  weft --context alice service ls")]
pub(crate) struct CreateArgs {
    /// Username (1 to 63 lowercase letters, digits and '-')
    #[arg(value_name = "NAME", value_parser = |text: &str| text.parse::<PlainName>().map(Name::from))]
    name: Name,
    /// Role: viewer (read-only), operator (manages services and networks, without access to
    /// nodes) or admin (full access)
    #[arg(long, value_name = "ROLE")]
    role: UserRole,
    /// Restrict the user to the services and networks of a stack, i.e. those labeled
    /// com.docker.stack.namespace=STACK or weft.stack=STACK
    #[arg(long, value_name = "STACK")]
    stack: Option<Name>,
    /// Exceptions for the stack, separated by commas: no-image, host-gateway, node-access,
    /// port=443, port=8000-8099, host=*.example.com, image=registry.example/team, network=NAME,
    /// secret=NAME
    #[arg(long, value_name = "LIST", value_delimiter = ',', requires = "stack")]
    allow: Vec<Allowance>,
    /// Validity period of the user's certificates [default: 30d]
    #[arg(long, value_name = "DURATION", value_parser = weft_units::millis, default_value_t = 0, hide_default_value = true)]
    ttl: u64,
    /// Have the user sign in at this issuer, instead of holding a key
    #[arg(long, value_name = "ISSUER", requires = "claim", conflicts_with = "ttl")]
    issuer: Option<String>,
    /// Claim that the token must have, such as groups=dev; if repeated, all must match
    #[arg(long, value_name = "NAME=VALUE", requires = "issuer")]
    claim: Vec<RequiredClaim>,
    /// Output path for the bundle: a new file, or a directory to write NAME.weft to. Without --issuer,
    /// anyone who has the bundle can act as this user
    #[arg(long, value_name = "PATH", default_value = ".")]
    out: PathBuf,
}

/// Options of `weft user ls`.
#[derive(Debug, Args)]
pub(crate) struct LsArgs {
    #[command(flatten)]
    output: FormatArgs,
    /// Only display names
    #[arg(short, long)]
    quiet: bool,
    /// Allow stale reads from the responding manager, even if there is no leader
    #[arg(long)]
    stale: bool,
}

/// Options of `weft user inspect`.
#[derive(Debug, Args)]
pub(crate) struct InspectArgs {
    /// Usernames
    #[arg(required = true, value_name = "USER")]
    targets: Vec<String>,
    #[command(flatten)]
    details: DetailArgs,
}

/// Options of `weft user update`.
#[derive(Debug, Args)]
pub(crate) struct UpdateArgs {
    /// Username
    #[arg(value_name = "USER")]
    target: String,
    /// New role
    #[arg(long, value_name = "ROLE")]
    role: Option<UserRole>,
    /// Restrict the user to this stack (empty to remove the restriction)
    #[arg(long, value_name = "STACK")]
    stack: Option<String>,
    /// Replace the exceptions for the stack (empty to remove them), as in
    /// no-image,port=443,host=*.example.com,image=registry.example/team
    #[arg(long, value_name = "LIST", value_delimiter = ',')]
    allow: Option<Vec<String>>,
    /// Validity period of the user's future certificates
    #[arg(long, value_name = "DURATION", value_parser = weft_units::millis)]
    ttl: Option<u64>,
    /// Have the user sign in at this issuer; their key and password stop working
    #[arg(long, value_name = "ISSUER", requires = "claim")]
    issuer: Option<String>,
    /// Replace the claims that the token must have, which ends the user's sessions
    #[arg(long, value_name = "NAME=VALUE")]
    claim: Vec<RequiredClaim>,
}

/// Options of `weft user rm`.
#[derive(Debug, Args)]
pub(crate) struct RmArgs {
    /// Usernames
    #[arg(required = true, value_name = "USER")]
    targets: Vec<String>,
}

/// Options of `weft user renew`.
#[derive(Debug, Args)]
pub(crate) struct RenewArgs {
    /// User to issue a new key and bundle for, invalidating the old bundle [default: renew the
    /// current context]
    #[arg(value_name = "USER")]
    target: Option<Name>,
    /// Output path for the bundle: a new file, or a directory to write USER.weft to
    #[arg(long, value_name = "PATH", default_value = ".", requires = "target")]
    out: PathBuf,
}

pub(super) async fn run(context: &CliContext, command: UserCommand) -> anyhow::Result<()> {
    match command {
        UserCommand::Create(args) => create(context, args).await,
        UserCommand::Ls(args) => {
            let client = context.connect().await?;
            let listing = fetch(&client, "", args.stale).await?;
            let rows = render::rows(&listing.users, &listing.without_issuer);
            if args.quiet && !args.output.is_json() {
                let names: Vec<&Name> = rows.iter().map(|row| &row.name).collect();
                return output::lines(&names);
            }
            let none = |_: &_| DisplayFields::new();
            let table = |rows: &[_]| render::table(rows, context.now());
            args.output.print(&rows, none, table)
        }
        UserCommand::Inspect(args) => inspect(context, &args).await,
        UserCommand::Update(args) => update(context, args).await,
        UserCommand::Rm(args) => rm(context, args).await,
        UserCommand::Password(args) => sign_in::password(context, args).await,
        UserCommand::Sessions(args) => sign_in::sessions(context, &args).await,
        UserCommand::SignOut(args) => sign_in::sign_out(context, args).await,
        UserCommand::Renew(args) => match &args.target {
            Some(name) => replace_bundle(context, name, &args.out).await,
            None => renew(context).await,
        },
    }
}

async fn create(context: &CliContext, args: CreateArgs) -> anyhow::Result<()> {
    let path = bundle_path(&args.out, &args.name)?;
    // The private key leaves this machine only in the bundle.
    let key = PrivateKey::generate()?;
    let request = wire::CreateUserRequest {
        name: args.name.to_string(),
        role: wire::UserRole::from(args.role).into(),
        stack: args.stack.map(|stack| stack.to_string()).unwrap_or_default(),
        allow: args.allow.iter().map(ToString::to_string).collect(),
        ttl_ms: args.ttl,
        rule: rule(args.issuer, &args.claim),
        csr_der: certificate_request(&key)?,
        request_id: context.request_id(),
    };
    let client = context.connect().await?;
    let created = client.send(&request, Control::create_user).await?;
    let bundle = Bundle::issued(&args.name, key, created.certificate.unwrap_or_default())?;
    write_bundle(context, &args.name, &path, &bundle)
}

fn rule(issuer: Option<String>, claims: &[RequiredClaim]) -> Option<wire::ClaimRule> {
    (!claims.is_empty()).then(|| wire::ClaimRule {
        issuer: issuer.unwrap_or_default(),
        claims: claims.iter().map(ToString::to_string).collect(),
        ..Default::default()
    })
}

/// Replaces a user's key and writes the new bundle.
async fn replace_bundle(context: &CliContext, name: &Name, out: &Path) -> anyhow::Result<()> {
    let path = bundle_path(out, name)?;
    let key = PrivateKey::generate()?;
    let request = wire::UpdateUserRequest {
        target: name.to_string(),
        csr_der: certificate_request(&key)?,
        ..wire::UpdateUserRequest::default()
    };
    let certificate = send_update(context, request).await?.certificate.unwrap_or_default();
    write_bundle(context, name, &path, &Bundle::issued(name, key, certificate)?)
}

/// Writes a bundle that an admin created for a user.
fn write_bundle(
    context: &CliContext,
    name: &Name,
    path: &Path,
    bundle: &Bundle,
) -> anyhow::Result<()> {
    contexts::write_new(path, bundle).with_context(|| {
        format!(
            "the key of user {name} is recorded, but {} could not be written: create a new bundle \
             with \"weft user renew {name} --out PATH\"",
            path.display()
        )
    })?;
    output::text(&path.display().to_string())?;
    if bundle.signs_in {
        eprintln!(
            "weft: this bundle has no key, so it is no secret: its users sign in at their issuer"
        );
    } else if context.context_in_use()?.is_none() {
        // Use standard error: scripts parse the path.
        eprintln!(
            "weft: give the bundle to the user and delete this copy: tasks on this node may be \
             able to read it"
        );
    }
    Ok(())
}

/// Returns the path of a new bundle. In a directory, the file is named after the user.
fn bundle_path(out: &Path, name: &Name) -> anyhow::Result<PathBuf> {
    let path = if out.is_dir() { out.join(format!("{name}.weft")) } else { out.to_owned() };
    if path.exists() {
        bail!(
            "{} already exists: choose another path with --out, or remove the file",
            path.display()
        );
    }
    Ok(path)
}

async fn inspect(context: &CliContext, args: &InspectArgs) -> anyhow::Result<()> {
    let client = context.connect().await?;
    let mut users = Vec::new();
    let find = async |target: &String| {
        if target.is_empty() {
            bail!("missing user name");
        }
        anyhow::Ok(fetch(&client, target, false).await?.users)
    };
    let missing = each_together(&args.targets, find, |found| {
        users.extend(found);
        Ok(())
    })
    .await;
    args.details.print(&users, render::inspect)?;
    missing
}

async fn update(context: &CliContext, args: UpdateArgs) -> anyhow::Result<()> {
    if args.role.is_none()
        && args.stack.is_none()
        && args.ttl.is_none()
        && args.allow.is_none()
        && args.claim.is_empty()
    {
        bail!("nothing to update: specify --role, --stack or --ttl, or --allow or --claim");
    }
    let allow: Vec<String> =
        args.allow.iter().flatten().filter(|one| !one.is_empty()).cloned().collect();
    let request = wire::UpdateUserRequest {
        target: args.target,
        role: args.role.map(|role| wire::UserRole::from(role).into()),
        stack: args.stack,
        allow: args.allow.map(|_| wire::Words { words: allow }),
        ttl_ms: args.ttl,
        rule: rule(args.issuer, &args.claim),
        ..wire::UpdateUserRequest::default()
    };
    let user = send_update(context, request).await?.user.unwrap_or_default();
    output::text(&user.name)
}

async fn rm(context: &CliContext, args: RmArgs) -> anyhow::Result<()> {
    let client = context.connect().await?;
    each(args.targets, async |target: String| {
        let request = wire::RemoveUserRequest { target: target.clone() };
        let removed = client.control().remove_user(request).await.map_err(RequestError::from)?;
        output::warnings(&removed.into_inner().warnings);
        output::text(&target)
    })
    .await
}

/// Renews the certificate of the user, authenticated by the old one.
async fn renew(context: &CliContext) -> anyhow::Result<()> {
    if let Some((name, Remote::Ssh(_))) = context.context_in_use()? {
        bail!(
            "context {name} uses SSH, so it has no certificate to renew: specify a user to issue \
             a new bundle for"
        );
    }
    let Some((name, until)) = renew_context(context).await? else {
        bail!(
            "no context in use: specify one with --context, choose one with \"weft context use\", \
             or specify a user to issue a new bundle for"
        );
    };
    output::text(&format!(
        "The certificate of context {name} was renewed; it expires at {}",
        crate::render::time::rfc3339(until)
    ))
}

/// Renews the active context, if it has a bundle. Returns its name and the new expiry time.
pub(super) async fn renew_context(
    context: &CliContext,
) -> anyhow::Result<Option<(Name, Timestamp)>> {
    let Some((name, Remote::Bundle(old))) = context.context_in_use()? else {
        return Ok(None);
    };
    let Some(credentials) = old.credentials.filter(|_| !old.signs_in) else {
        bail!("a session cannot be extended: \"weft login\" starts a new one");
    };
    if context.bundle_from_variable()?.is_some() {
        bail!(
            "a bundle in a variable cannot be renewed in place: have an admin run \"weft user renew \
             {name} --out FILE\", and put that file into the variable"
        );
    }
    let key = credentials.key().clone();
    let request = wire::RenewUserRequest { csr_der: certificate_request(&key)? };
    let client = context.connect().await?;
    let certificate =
        client.send(&request, Control::renew_user).await?.certificate.unwrap_or_default();
    let new = Bundle::issued(&old.identity.name, key, certificate)?;
    context.contexts()?.store(&name, &new)?;
    Ok(new.credentials.map(|it| (name, it.not_after().into())))
}
