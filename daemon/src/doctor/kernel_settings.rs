//! Checks the kernel's settings that the daemon keeps, and how full its tables are.

use weft_proto::finding::Finding;
use weft_worker_network::kernel_settings::{
    Low, Need, SYSCTLS, closed_interfaces, low, visible_need,
};
use weft_worker_network::kernel_tables::{PROC, TableUse, counted, inotify};

/// The same share as in the alert `WeftKernelTableFull`.
const FULL_PERCENT: u64 = 90;

/// Reports only what is wrong.
pub(super) fn check() -> Vec<Finding> {
    let (sysctls, proc) = (SYSCTLS.as_ref(), PROC.as_ref());
    let (limits, switches): (Vec<_>, Vec<_>) = low(sysctls, visible_need(sysctls))
        .into_iter()
        .partition(|low| low.setting.need == Need::Machine);
    let tables = counted(proc).into_iter().chain(inotify(proc)).filter_map(table);
    let closed = closed_interfaces(sysctls).into_iter().map(|name| closed_interface(&name));
    tables.chain(forwarding(&switches)).chain(closed).chain(low_limits(&limits)).collect()
}

fn list(low: &[Low], value: fn(&Low) -> u64) -> String {
    let settings = low.iter().map(|low| format!("{}={}", low.setting.name(), value(low)));
    settings.collect::<Vec<_>>().join(" ")
}

fn remedy(low: &[Low]) -> String {
    format!("sysctl -w {}", list(low, |low| low.setting.least))
}

fn forwarding(off: &[Low]) -> Option<Finding> {
    let says = format!("published ports do not work with {}", list(off, |low| low.found));
    (!off.is_empty()).then(|| Finding::problem("forwarding", says, remedy(off)))
}

fn closed_interface(name: &str) -> Finding {
    let says = format!(
        "forwarding is off on {name}: published ports do not answer there, and tasks get no replies from there"
    );
    // With slashes, since the name may have dots.
    Finding::warning("forwarding", says, format!("sysctl -w net/ipv4/conf/{name}/forwarding=1"))
}

fn low_limits(low: &[Low]) -> Option<Finding> {
    let says = format!(
        "with many tasks or connections, packets get lost or tasks fail to start at these limits of \
         the kernel: {}",
        list(low, |low| low.found)
    );
    (!low.is_empty()).then(|| Finding::warning("limits", says, remedy(low)))
}

fn table(TableUse { table, key, entries, limit }: TableUse) -> Option<Finding> {
    (entries.saturating_mul(100) / limit >= FULL_PERCENT).then(|| {
        let says = format!(
            "the kernel's {table} table has {entries} of {limit} entries: once it is full, new \
             connections or tasks fail"
        );
        let remedy = format!(
            "find out what fills it, or run: sysctl -w {}={}",
            key.replace('/', "."),
            limit.saturating_mul(2)
        );
        Finding::problem("tables", says, remedy)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_is_reported_before_it_is_full() {
        let at =
            |entries| table(TableUse { table: "conntrack", key: "net/max", entries, limit: 1_000 });
        assert_eq!(at(899), None);
        let found = at(900).unwrap();
        assert!(found.says.contains("conntrack table has 900 of 1000"), "{found:?}");
        assert!(found.remedy.ends_with("sysctl -w net.max=2000"), "{found:?}");
    }
}
