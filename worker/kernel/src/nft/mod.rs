//! Programs nftables over netlink, without the `nft` program.
//!
//! A [`Batch`] collects [`Step`]s as plain data; [`commit`] applies them atomically, in one
//! transaction, in a chosen network namespace. [`Nft`] keeps the socket for frequent changes, and
//! reads back the installed state.
//!
//! The codec is implemented here, since it only has to express what the data plane needs:
//! concatenated keys with random slots, maps to address and port, conntrack zones, and writes at a
//! device's egress. Sets carry the same user data about their keys that nft writes, so that `nft
//! list ruleset` reads like handwritten rules.
//!
//! ```no_run
//! use weft_kernel::nft::{Batch, Chain, ChainType, Element, Expr, Family, Field, Hook};
//! use weft_kernel::nft::{Set, Table, Value, commit};
//! use std::net::Ipv4Addr;
//!
//! let table = Table::new(Family::Ip, "w");
//! let key = [Field::Ip4Destination, Field::Random(12)];
//! let backends = Set::map("be", key, [Field::Ip4Destination]);
//! let (vip, task) = (Ipv4Addr::new(10, 5, 0, 100), Ipv4Addr::new(10, 5, 0, 2));
//! let mut batch = Batch::new();
//! batch
//!     .replace_table(&table)
//!     .add_set(&table, &backends)
//!     .add_chain(&table, Chain::base("out", ChainType::Nat, Hook::Output, -100))
//!     .add_rule(&table, "out", [Expr::dnat_map(false, key, "be", false)])
//!     .add_elements(
//!         &table,
//!         "be",
//!         [Element::pair([vip.into(), Value::Number(0)], [task.into()])],
//!     );
//! commit(None, &batch)?;
//! # Ok::<(), weft_kernel::nft::NftError>(())
//! ```

mod batch;
mod compile;
mod dependencies;
mod encode;
mod error;
mod expr;
mod field;
mod forward_chains;
mod handle;
mod object;
mod observe;
mod set_user_data;
mod step;
#[cfg(test)]
mod tests;
mod value;
pub(crate) mod wire;

pub use batch::Batch;
pub use error::NftError;
pub use expr::{Destination, Expr, Reject, Source, Target, Verdict};
pub use field::{Base, Field};
pub use forward_chains::ForwardChain;
pub use handle::Nft;
pub use object::{Chain, ChainType, Element, Family, Hook, HookSpec, Policy, Set, Table};
pub use step::Step;
pub use value::Value;

use std::os::fd::BorrowedFd;

/// Applies all changes of the batch in the namespace (`None`: the calling thread's), or none.
/// Blocks; see [`Nft::commit`] for the errors.
pub fn commit(netns: Option<BorrowedFd<'_>>, batch: &Batch) -> Result<(), NftError> {
    match netns {
        Some(netns) => Nft::open_in(netns)?.commit(batch),
        None => Nft::open()?.commit(batch),
    }
}
