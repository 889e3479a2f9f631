//! Options that several of `init`, `join` and `restore` have.

use crate::value::availability::Availability;
use clap::Args;
use weft_proto::wire;

/// Address options of `init`, `join` and `restore`.
#[derive(Debug, Args)]
pub(super) struct AddressArgs {
    /// Address advertised to other nodes: IP[:PORT] or INTERFACE[:PORT], port 2377 unless given
    /// [default: this node's only address]
    #[arg(long, value_name = "ADDR", default_value = "", hide_default_value = true)]
    pub(super) advertise_addr: String,
    /// Address for data path traffic between nodes: IP [default: the advertised address]
    #[arg(long, value_name = "IP", default_value = "", hide_default_value = true)]
    pub(super) data_path_addr: String,
}

pub(super) fn wire_availability(chosen: Option<Availability>) -> i32 {
    chosen.map(wire::Availability::from).unwrap_or_default().into()
}
