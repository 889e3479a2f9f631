//! Reads the rules of all other firewalls on the machine.

use super::is_own;
use super::program::{FILTERING, FirewallError, ask_kernel, iptables_in_use, run};
use super::ruleset::{Firewall, Table};
use weft_kernel::nft::{Family, Nft};

/// The base chains of iptables.
const BUILT_IN: [&str; 3] = ["PREROUTING", "INPUT", "FORWARD"];

impl Firewall {
    /// Reads the firewalls of this process's network namespace, with `iptables-save` and `nft`.
    ///
    /// # Errors
    /// Fails if there is a table that no installed program can list.
    pub async fn read() -> Result<Firewall, FirewallError> {
        let mut in_nftables = ask_kernel(Nft::active_tables).await?;
        in_nftables.retain(|table| {
            !is_own(&table.name) && matches!(table.family, Family::Inet | Family::Ip | Family::Ip6)
        });
        let mut tables = Vec::new();
        // Tables that iptables has listed only in part.
        let mut mixed = Vec::new();
        for program in iptables_in_use(&in_nftables, &[&FILTERING[..], &["nat"]].concat()).await {
            let saved = run(&format!("{program}-save"), &[]).await?;
            let by_nftables = saved.contains("(nf_tables)");
            for table in Table::from_iptables_save(&program, &saved) {
                if saved.contains(&format!("# Table `{}'", table.id.name)) {
                    mixed.push(table.id.clone());
                } else if by_nftables {
                    in_nftables.retain(|other| *other != table.id);
                }
                tables.push(table);
            }
        }
        for id in in_nftables {
            let family = id.family.to_string();
            let listing = run("nft", &["--json", "list", "table", &family, &id.name]).await?;
            let mut table = Table::from_nft_json(id, &serde_json::from_str(&listing)?);
            if mixed.contains(&table.id) {
                table.chains.retain(|name, _| !BUILT_IN.contains(&name.as_str()));
            }
            tables.push(table);
        }
        Ok(Firewall { tables })
    }
}
