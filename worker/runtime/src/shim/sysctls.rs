//! Sets kernel parameters of a task's own namespaces.

use super::setup_error::{SetupError, step};
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

/// Name prefixes of the parameters of the IPC namespace.
const IPC: [&str; 4] = ["kernel.msg", "kernel.sem", "kernel.shm", "fs.mqueue."];

/// Sets parameters. `/proc/sys` must still be writable. Network parameters require the task to have
/// its own network namespace.
pub(super) fn set(wanted: &BTreeMap<String, String>, own_network: bool) -> Result<(), SetupError> {
    for (name, value) in wanted {
        let path = path(name, own_network).ok_or_else(|| SetupError::NoOwnSysctl(name.clone()))?;
        fs::write(Path::new("/proc/sys").join(path), value)
            .map_err(step(format!("cannot set the kernel parameter {name} to {value:?}")))?;
    }
    Ok(())
}

/// Returns the path of a parameter below `/proc/sys`; `None` if it would change the whole machine.
fn path(name: &str, own_network: bool) -> Option<String> {
    // As in `sysctl`: if the name has slashes, dots are literal, as in the names of VLAN
    // interfaces.
    let path = if name.contains('/') { name.to_owned() } else { name.replace('.', "/") };
    let plain = path.split('/').all(|part| !part.is_empty() && part != ".." && part != ".");
    let dotted = path.replace('/', ".");
    let network = own_network && dotted.starts_with("net.");
    let own = network || IPC.iter().any(|start| dotted.starts_with(start));
    (plain && own).then_some(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_parameters_of_own_namespaces_are_set() {
        let found = |name| path(name, true);
        assert_eq!(found("net.core.somaxconn").as_deref(), Some("net/core/somaxconn"));
        assert_eq!(
            found("net/ipv4/conf/eth0.1/forwarding").as_deref(),
            Some("net/ipv4/conf/eth0.1/forwarding")
        );
        assert_eq!(found("kernel.shmmax").as_deref(), Some("kernel/shmmax"));
        for refused in
            ["kernel.panic", "vm.swappiness", "net/../vm/swappiness", "net..x", "network.x"]
        {
            assert_eq!(found(refused), None, "{refused}");
        }
        assert_eq!(path("net.core.somaxconn", false), None);
    }
}
