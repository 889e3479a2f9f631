//! Builds facts for tests.

use crate::command::node::machines::facts::Facts;

/// A new Debian server. Earlier lines win, so `lines` override its facts.
pub(crate) fn debian(lines: &str) -> Facts {
    Facts::parse(&format!(
        "{lines}\nos=Linux\nkernel=6.1.0-48-amd64\nprocessor=x86_64\nhostname=a\nidentity=1\n\
         free_usr=9000000\nfree_var=8000000\nsystemd=yes\napt=yes\ndpkg=amd64\n\
         address=eth0 192.0.2.1\naddress=eth1 10.1.0.1\naddress=eth1 fd00::1\ndaemon=\n"
    ))
}
