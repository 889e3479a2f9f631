//! Raises the open file limit.

use nix::sys::resource::{Resource, getrlimit, setrlimit};

/// The hard limit that systemd gives to services. Older systems and shells have 4,096.
const WANTED: u64 = 524_288;

/// Raises the limit as far as permitted. The daemon needs at least five descriptors per task:
/// its supervisor, its namespace, a notification socket, and two resolver sockets. The usual soft
/// limit of 1,024 would allow 200 tasks.
pub(crate) fn raise_limit() -> nix::Result<()> {
    let (_, hard) = getrlimit(Resource::RLIMIT_NOFILE)?;
    let set = |limit| setrlimit(Resource::RLIMIT_NOFILE, limit, limit);
    set(hard.max(WANTED)).or_else(|_| set(hard))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_soft_limit_is_raised_to_the_hard_limit() {
        let (_, hard) = getrlimit(Resource::RLIMIT_NOFILE).unwrap();
        setrlimit(Resource::RLIMIT_NOFILE, hard - 1, hard).unwrap();
        raise_limit().unwrap();
        let (soft, raised) = getrlimit(Resource::RLIMIT_NOFILE).unwrap();
        assert!(soft == raised && [hard, WANTED].contains(&raised) && raised >= hard);
    }
}
