//! Defines the limits of what users can request, each with its reason.

use std::ops::RangeInclusive;
use std::time::Duration;

/// Maximum number of replicas of a service: more than fit into any sensible subnet, and few enough
/// that a typo does not flood the log with tasks.
pub const MAX_REPLICAS: u32 = 10_000;
/// Maximum size of a spec, or of the labels of any object, in bytes. A slot's old and new tasks change in one log
/// entry and each contains the spec, so several must fit into an entry. This is also Linux's limit
/// for one program argument (`MAX_ARG_STRLEN`). Larger data belongs in a config.
pub const MAX_SPEC_BYTES: usize = 128 << 10;
/// Maximum size of a request in Docker's format that is stored with its object, in bytes. JSON is
/// larger than the spec, and a service's log entry has two.
pub const MAX_DOCKER_JSON_BYTES: usize = 160 << 10;
/// Maximum size of a backup of the state: far larger than any real one, but small enough to fit in
/// memory.
pub const MAX_BACKUP_BYTES: usize = 1 << 30;
/// Maximum grace period of a task: draining a node must finish within a day.
pub const MAX_STOP_GRACE: Duration = Duration::from_secs(24 * 3600);
/// Range of health check durations: each check starts a process, so more than a few per second cost
/// too much.
pub(crate) const HEALTH_TIMES: RangeInclusive<Duration> =
    Duration::from_millis(100)..=Duration::from_secs(24 * 3600);
/// Maximum size of a secret or config, in bytes; the same as Swarm mode's. Each is sent in one
/// message and kept in the memory of every manager.
pub const MAX_SECRET_OR_CONFIG_BYTES: usize = 500 << 10;
/// Permission bits that a mounted secret or config can have: those of owner, group and others.
pub const MAX_FILE_MODE: u32 = 0o777;
/// Range of the rotation interval of data-plane keys. All nodes must acknowledge each new key,
/// which takes up to a second; longer than a month would defeat the purpose.
pub const KEY_ROTATIONS: RangeInclusive<Duration> =
    Duration::from_secs(1)..=Duration::from_secs(30 * 24 * 3600);
/// Prefix lengths of an IPv4 subnet. A /29 holds a network address, a broadcast address, a virtual
/// IP and five tasks; the largest private block is a /8 (RFC 1918).
pub const SUBNET_PREFIXES_V4: RangeInclusive<u8> = 8..=29;
/// Longest prefix of a network's allocation range: every /30 has at least two usable addresses,
/// wherever it is in the subnet.
pub(super) const MAX_RANGE_PREFIX: u8 = 30;
/// Prefix lengths of an IPv6 subnet. A /120 holds as much as the default IPv4 subnet; the block of
/// unique local addresses is a /7 (RFC 4193), of which a site has a part.
pub const SUBNET_PREFIXES_V6: RangeInclusive<u8> = 8..=120;
/// Maximum number of addresses per node and family: every node stores those of all others.
pub(super) const MAX_ADDRS: usize = 32;
/// Prefix lengths of a range of the ingress pool, of which nodes own /24s.
pub const INGRESS_PREFIXES: RangeInclusive<u8> = 8..=24;
