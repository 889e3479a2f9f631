//! `weft service ps`.

use crate::cli_context::CliContext;
use crate::fetch;
use crate::multi_target::each_together;
use crate::output::filter::{Attribute, FilterKey};
use crate::output::row_format::DisplayFields;
use crate::output::{ListArgs, Row};
use crate::render::table::capitalize;
use crate::render::task::TaskRow;
use crate::render::{service, task};
use clap::Args;
use weft_proto::NodeId;
use weft_proto::task_state::DesiredState;

/// Options of `weft service ps`.
#[derive(Debug, Args)]
pub(crate) struct PsArgs {
    /// Service names, IDs or unique ID prefixes
    #[arg(required = true, value_name = "SERVICE")]
    targets: Vec<String>,
    #[command(flatten)]
    list: ListArgs,
}

impl Row for TaskRow {
    const FILTERS: &'static [FilterKey] = &[
        ("desired-state", &["running", "shutdown", "accepted"]),
        ("id", &[]),
        ("name", &[]),
        ("node", &[]),
    ];

    fn id(&self) -> &str {
        self.id.as_str()
    }

    fn attribute(&self, key: &str) -> Attribute<'_> {
        match key {
            "desired-state" => Attribute::Equal(vec![match self.desired_state {
                DesiredState::Running => "running",
                DesiredState::Shutdown | DesiredState::Remove => "shutdown",
            }]),
            "id" => Attribute::Prefix(vec![self.id.as_str()]),
            "name" => Attribute::Prefix(vec![&self.name]),
            _ => {
                let id = self.node_id.as_ref().map(NodeId::as_str);
                Attribute::Equal(id.into_iter().chain(self.node.as_deref()).collect())
            }
        }
    }

    fn expand(&mut self) {
        self.whole = true;
    }

    fn shown(&self) -> DisplayFields {
        vec![
            ("CurrentState", capitalize(&self.state.to_string())),
            ("DesiredState", capitalize(&self.desired_state.to_string())),
            ("Image", service::image(self.image.as_ref())),
            ("Ports", self.host_ports.join(", ")),
        ]
    }
}

pub(super) async fn run(context: &CliContext, args: PsArgs) -> anyhow::Result<()> {
    let client = context.connect().await?.with_read_options(args.list.read);
    let (mut rows, mut notes) = (Vec::new(), Vec::new());
    let request = async |target: &String| {
        let (listed, service) =
            tokio::join!(fetch::rows(&client, target), fetch::service(&client, target));
        anyhow::Ok((listed?, service))
    };
    let missing = each_together(&args.targets, request, |(listed, found)| {
        rows.extend(listed);
        notes.extend(service::notes(&found?.0, context.now()));
        Ok(())
    })
    .await;
    if missing.is_ok() || !rows.is_empty() {
        args.list.print(rows, |rows| {
            let table = task::table(rows, context.now());
            match notes.as_slice() {
                [] => table,
                notes => format!("{table}\n\n{}", notes.join("\n")),
            }
        })?;
    }
    missing
}
