//! Finds chains that filter forwarded packets, including those of other programs' firewalls.

use super::encode::{GET_CHAIN, GET_RULE};
use super::error::NftError;
use super::handle::Nft;
use super::object::{Family, Policy, Table};

/// Kernel number of the forward hook, in the IP families.
const FORWARD: [u8; 4] = 2_u32.to_be_bytes();
/// Kernel number of the policy accept.
const ACCEPT: [u8; 4] = 1_u32.to_be_bytes();

/// Base chain at the forward hook.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForwardChain {
    /// The chain's table.
    pub table: Table,
    /// The chain's name.
    pub chain: String,
    /// Policy for packets without a verdict.
    pub policy: Policy,
}

impl Nft {
    /// Lists all chains at the forward hook, of any program.
    ///
    /// # Errors
    /// Fails if the kernel cannot be read.
    pub fn forward_chains(&mut self) -> Result<Vec<ForwardChain>, NftError> {
        self.list(
            "chains of all tables",
            GET_CHAIN,
            0,
            |_| {},
            |found, message| {
                let Some((family, chain)) = message.object() else {
                    return;
                };
                let family = Family::from_number(family)
                    .filter(|family| matches!(family, Family::Inet | Family::Ip | Family::Ip6));
                let hook = chain.nested(4).and_then(|hook| hook.get(1));
                if let (Some(family), Some(table), Some(name)) =
                    (family, chain.text(1), chain.text(3))
                    && hook == Some(FORWARD.as_slice())
                {
                    found.push(ForwardChain {
                        table: Table::new(family, table),
                        chain: name,
                        policy: match chain.get(5) {
                            Some(policy) if policy != ACCEPT.as_slice() => Policy::Drop,
                            Some(_) | None => Policy::Accept,
                        },
                    });
                }
            },
        )
    }

    /// Returns true if any rule of a table mentions an interface of this name.
    ///
    /// # Errors
    /// Fails if the kernel cannot be read.
    pub fn mentions_interface(&mut self, table: &Table, interface: &str) -> Result<bool, NftError> {
        let found = self.list(
            &format!("rules of {table}"),
            GET_RULE,
            table.family.number(),
            |wire| wire.text(1, &table.name),
            |found, message| {
                let named = message.object().and_then(|(_, rule)| rule.text(1));
                let name = interface.as_bytes();
                let mut parts = message.payload.windows(name.len().max(1));
                if named.as_deref() == Some(&table.name) && parts.any(|part| part == name) {
                    found.push(());
                }
            },
        )?;
        Ok(!found.is_empty())
    }
}
