//! Address options shared by `init`, `join` and `restore`.

use crate::value::availability::Availability;
use clap::Args;
use weft_proto::wire;

#[derive(Debug, Args)]
pub(super) struct AddressArgs {
    /// Address advertised to other nodes: IP[:PORT] or INTERFACE[:PORT] (port 2377 if omitted); may
    /// be a public address that is forwarded to this node [default: this node's only address]
    #[arg(long, value_name = "ADDR", default_value = "", hide_default_value = true)]
    pub(super) advertise_addr: String,
    /// IP address to use for data path traffic between nodes; must be on an interface [default: the
    /// advertised address, or the source address of the route if that is forwarded]
    #[arg(long, value_name = "IP", default_value = "", hide_default_value = true)]
    pub(super) data_path_addr: String,
}

pub(super) fn wire_availability(chosen: Option<Availability>) -> i32 {
    chosen.map(wire::Availability::from).unwrap_or_default().into()
}
