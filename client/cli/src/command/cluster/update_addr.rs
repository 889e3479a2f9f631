//! `weft cluster update-addr`.

use crate::cli_context::CliContext;
use crate::output;
use crate::output::Format;
use clap::Args;
use serde::Serialize;
use weft_client::RequestError;
use weft_proto::wire;

/// Options of `weft cluster update-addr`.
#[derive(Debug, Args)]
#[command(arg_required_else_help = true)]
pub(crate) struct UpdateAddrArgs {
    /// New address advertised to other nodes: IP[:PORT] (port 2377 if omitted); may be a public
    /// address that is forwarded to this node [default: unchanged]
    #[arg(long, value_name = "ADDR", default_value = "", hide_default_value = true)]
    advertise_addr: String,
    /// New IP address for data path traffic between nodes [default: unchanged, or the new
    /// advertised address if both were the same and it is on an interface]
    #[arg(long, value_name = "IP", default_value = "", hide_default_value = true)]
    data_path_addr: String,
    /// Output format
    #[arg(long, value_enum, default_value_t = Format::Table)]
    format: Format,
}

/// Addresses of this node. The keys of its JSON are stable.
#[derive(Debug, Serialize)]
struct Addresses {
    advertise_addr: String,
    data_path_addr: String,
}

pub(super) async fn run(context: &CliContext, args: UpdateAddrArgs) -> anyhow::Result<()> {
    let request = wire::UpdateAddressRequest {
        advertise_addr: args.advertise_addr,
        data_path_addr: args.data_path_addr,
    };
    let moved = context
        .connect_to_node()
        .await?
        .local()
        .update_address(request)
        .await
        .map_err(RequestError::from)?
        .into_inner();
    let moved =
        Addresses { advertise_addr: moved.advertise_addr, data_path_addr: moved.data_path_addr };
    match args.format {
        Format::Json => output::json(&moved),
        Format::Table => output::text(&format!(
            "This node now advertises {}, and {} for data path traffic.",
            moved.advertise_addr, moved.data_path_addr
        )),
    }
}
