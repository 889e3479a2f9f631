//! `weft cluster`.

pub(super) mod acme_settings;
mod address;
mod autolock;
mod backup_restore;
mod backup_source;
mod ca;
mod certificate_settings;
mod import;
mod info;
pub(super) mod init;
pub(super) mod join;
mod join_token;
mod keys;
pub(super) mod leave;
mod locked_backup;
mod resume;
mod route_settings;
mod update;
mod update_addr;

use crate::cli_context::CliContext;
use crate::command::cluster::autolock::{UnlockArgs, UnlockKeyArgs};
use crate::command::cluster::backup_restore::{BackupArgs, RestoreArgs};
use crate::command::cluster::ca::CaArgs;
use crate::command::cluster::import::ImportArgs;
use crate::command::cluster::info::InfoArgs;
use crate::command::cluster::init::InitArgs;
use crate::command::cluster::join::JoinArgs;
use crate::command::cluster::join_token::JoinTokenArgs;
use crate::command::cluster::keys::KeysArgs;
use crate::command::cluster::leave::LeaveArgs;
use crate::command::cluster::update::UpdateArgs;
use crate::command::cluster::update_addr::UpdateAddrArgs;
use clap::Subcommand;

/// Subcommands of `weft cluster`.
#[derive(Debug, Subcommand)]
pub(crate) enum ClusterCommand {
    /// Initialize a cluster with this node as its first manager
    Init(InitArgs),
    /// Join a cluster as a worker or manager, or renew this node's expired certificate
    Join(JoinArgs),
    /// Leave the cluster; this node's tasks are rescheduled on other nodes
    Leave(LeaveArgs),
    /// Manage join tokens, or print the join command for a worker or manager
    JoinToken(JoinTokenArgs),
    /// Display and rotate the keys of encrypted networks
    Keys(KeysArgs),
    /// Display the status of this node and the cluster's settings
    Info(InfoArgs),
    /// Back up the cluster state to a file or a backup target
    Backup(BackupArgs),
    /// Restore a cluster from a backup, with this node as its only manager
    Restore(RestoreArgs),
    /// Go on after a recovery whose state is older than what the nodes run, and stop the services that differ
    Resume,
    /// Update the cluster's settings
    Update(Box<UpdateArgs>),
    /// Unlock this manager after a restart
    Unlock(UnlockArgs),
    /// Display and rotate the unlock key
    UnlockKey(UnlockKeyArgs),
    /// Change the addresses that this node advertises
    UpdateAddr(UpdateAddrArgs),
    /// Display and rotate the root CA
    Ca(CaArgs),
    /// Import networks, configs and services from a Docker Swarm cluster
    Import(ImportArgs),
}

pub(super) async fn run(context: &CliContext, command: ClusterCommand) -> anyhow::Result<()> {
    match command {
        ClusterCommand::Init(args) => init::run(context, args).await,
        ClusterCommand::Join(args) => join::run(context, args).await,
        ClusterCommand::Leave(args) => leave::run(context, &args).await,
        ClusterCommand::JoinToken(args) => join_token::run(context, args).await,
        ClusterCommand::Keys(args) => keys::run(context, &args).await,
        ClusterCommand::Info(args) => info::run(context, &args).await,
        ClusterCommand::Backup(args) => backup_restore::backup(context, &args).await,
        ClusterCommand::Restore(args) => backup_restore::restore(context, args).await,
        ClusterCommand::Resume => resume::run(context).await,
        ClusterCommand::Unlock(args) => autolock::unlock(context, &args).await,
        ClusterCommand::UnlockKey(args) => autolock::unlock_key(context, &args).await,
        ClusterCommand::UpdateAddr(args) => update_addr::run(context, args).await,
        ClusterCommand::Update(args) => update::run(context, &args).await,
        ClusterCommand::Ca(args) => ca::run(context, &args).await,
        ClusterCommand::Import(args) => import::run(context, args).await,
    }
}
