//! Checks the kernel's limits that the daemon raises, and that another program may have lowered.

use crate::kernel_limits::{LowLimit, SYSCTLS, low};
use std::path::Path;
use weft_proto::finding::Finding;

/// Reports the limits only where they are too low.
pub(super) fn check() -> Option<Finding> {
    evaluate(&low(Path::new(SYSCTLS))?)
}

fn evaluate(low: &[LowLimit]) -> Option<Finding> {
    let list = |value: fn(&LowLimit) -> u64| {
        let setting =
            |limit: &LowLimit| format!("{}={}", limit.key.replace('/', "."), value(limit));
        low.iter().map(setting).collect::<Vec<_>>().join(" ")
    };
    (!low.is_empty()).then(|| {
        let says = format!(
            "with many tasks, packets get lost or tasks fail to start at these limits of the \
             kernel: {}",
            list(|limit| limit.found)
        );
        Finding::warning("limits", says, format!("sysctl -w {}", list(|limit| limit.wanted)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_low_limit_is_reported_with_its_command() {
        assert_eq!(evaluate(&[]), None);
        let low = LowLimit { key: "net/core/netdev_max_backlog", found: 1_000, wanted: 16_384 };
        assert_eq!(evaluate(&[low]).unwrap().remedy, "sysctl -w net.core.netdev_max_backlog=16384");
    }
}
