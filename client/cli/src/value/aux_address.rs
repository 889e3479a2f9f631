//! Parses reserved addresses: `NAME=ADDRESS`.

use std::net::Ipv4Addr;
use std::str::FromStr;
use weft_proto::{Name, wire};

/// Reserved address, with the name of its holder.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ReservedAddress {
    name: Name,
    addr: Ipv4Addr,
}

impl FromStr for ReservedAddress {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (name, addr) = text.split_once('=').ok_or("expected NAME=ADDRESS")?;
        Ok(ReservedAddress {
            name: name.parse().map_err(|error| format!("{error}"))?,
            addr: addr.parse().map_err(|_| {
                format!(
                    "invalid IPv4 address {addr:?}; the corresponding IPv6 address is reserved \
                     with it"
                )
            })?,
        })
    }
}

impl From<ReservedAddress> for wire::ReservedAddress {
    fn from(reserved: ReservedAddress) -> Self {
        wire::ReservedAddress { name: reserved.name.to_string(), addr: reserved.addr.to_string() }
    }
}
