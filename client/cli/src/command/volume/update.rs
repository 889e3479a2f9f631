//! `weft volume update`.

use crate::cli_context::CliContext;
use crate::output;
use crate::value::label::Label;
use clap::Args;
use weft_client::Control;
use weft_proto::wire;

const EXAMPLES: &str = "\
Examples:
  weft volume update db --label-add weft.backup.to=offsite --label-add weft.backup.schedule=@hourly
  weft volume update db --label-rm weft.standby

Labels that set up backups and standbys:
  weft.backup.to        Backup target
  weft.backup.schedule  Cron schedule, or manual (default: @daily)
  weft.backup.keep      Backups to keep, e.g. 24h,30d,12m
  weft.backup.dump      Command whose output is backed up instead of the files
  weft.standby          Interval between updates of a copy on another node, e.g. 5m
  weft.standby.node     Host name of that node
  weft.copy             What tasks do during the last pass: pause (default), stop or live
  weft.copy.max-pause   Longest pause (default: 5s)";

/// Options of `weft volume update`.
#[derive(Debug, Args)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct UpdateArgs {
    /// Volume name, ID or unique ID prefix
    #[arg(value_name = "VOLUME")]
    volume: String,
    /// Add or update a label (repeatable)
    #[arg(long, value_name = "KEY=VALUE", required_unless_present = "label_rm")]
    label_add: Vec<Label>,
    /// Remove a label (repeatable)
    #[arg(long, value_name = "KEY")]
    label_rm: Vec<String>,
}

pub(super) async fn run(context: &CliContext, args: UpdateArgs) -> anyhow::Result<()> {
    let client = context.connect().await?;
    let request = wire::UpdateVolumeRequest {
        target: args.volume,
        add_labels: args.label_add.into_iter().map(Into::into).collect(),
        remove_labels: args.label_rm,
        request_id: context.request_id(),
    };
    let sent = client.send(&request, Control::update_volume);
    let volume = sent.await?.volume.unwrap_or_default();
    output::lines(&[volume.spec.unwrap_or_default().name])
}
