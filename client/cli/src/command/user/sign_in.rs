//! `weft user password`, `sessions` and `sign-out`.

use crate::cli_context::CliContext;
use crate::command::user::requests::{fetch, send_update};
use crate::output::{self, FormatArgs};
use crate::render::user as render;
use anyhow::ensure;
use clap::Args;
use weft_proto::object::User;
use weft_proto::wire;

/// 32 characters, without those that look like others.
const ALPHABET: &[u8; 32] = b"abcdefghijkmnpqrstuvwxyz23456789";

/// Options of `weft user password`.
#[derive(Debug, Args)]
pub(crate) struct PasswordArgs {
    /// Username
    #[arg(value_name = "USER")]
    target: String,
    /// Remove the password, so that the user cannot sign in
    #[arg(long)]
    remove: bool,
}

/// Options of `weft user sessions`.
#[derive(Debug, Args)]
pub(crate) struct SessionsArgs {
    /// Only list the sessions of this user
    #[arg(value_name = "USER")]
    target: Option<String>,
    #[command(flatten)]
    output: FormatArgs,
}

/// Options of `weft user sign-out`.
#[derive(Debug, Args)]
pub(crate) struct SignOutArgs {
    /// Username
    #[arg(value_name = "USER")]
    target: String,
    /// IDs of the sessions to end [default: all]
    #[arg(value_name = "SESSION")]
    sessions: Vec<String>,
}

/// Builds a password of 100 bits.
fn generate(random: [u8; 20]) -> String {
    let letter =
        |byte: &u8| ALPHABET.get(usize::from(*byte) % ALPHABET.len()).copied().map(char::from);
    let groups = random.chunks(5).map(|group| group.iter().filter_map(letter).collect());
    groups.collect::<Vec<String>>().join("-")
}

async fn update(context: &CliContext, request: wire::UpdateUserRequest) -> anyhow::Result<User> {
    Ok(send_update(context, request).await?.user.unwrap_or_default().try_into()?)
}

pub(super) async fn password(context: &CliContext, args: PasswordArgs) -> anyhow::Result<()> {
    let text = if args.remove { String::new() } else { generate(rand::random()) };
    let password = Some(wire::Password { text: text.clone() });
    let request = wire::UpdateUserRequest { target: args.target, password, ..Default::default() };
    let user = update(context, request).await?;
    if args.remove {
        return output::text(user.name.as_str());
    }
    ensure!(
        user.password.is_some(),
        "this manager runs an older release, which cannot store passwords: upgrade it first"
    );
    eprintln!("The new password of {} is shown only once:", user.name);
    output::text(&text)
}

pub(super) async fn sessions(context: &CliContext, args: &SessionsArgs) -> anyhow::Result<()> {
    let target = args.target.as_deref().unwrap_or_default();
    let users = fetch(&context.connect().await?, target, false).await?;
    let rows = render::sessions(&users, context.now());
    args.output.print(&rows, |_| Vec::new(), render::session_table)
}

pub(super) async fn sign_out(context: &CliContext, args: SignOutArgs) -> anyhow::Result<()> {
    let sign_out = Some(wire::Words { words: args.sessions });
    let request = wire::UpdateUserRequest { target: args.target, sign_out, ..Default::default() };
    output::text(update(context, request).await?.name.as_str())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn each_character_of_a_password_has_five_bits() {
        assert_eq!(generate([33; 20]), "bbbbb-bbbbb-bbbbb-bbbbb");
        let all: BTreeSet<String> = (0..=255).map(|byte| generate([byte; 20])).collect();
        assert_eq!(all.len(), 32);
    }
}
