//! Defines every default that a user can see, each with its reason.

use crate::migrate::FormerSettings;
use crate::object::{ClusterSettings, DataPorts, HttpSettings, IngressNodes, RouteSettings};
use crate::spec::{
    FailureAction, Ratio, Resources, RestartCondition, RestartPolicy, UpdateConfig, UpdateOrder,
};
use ipnet::{IpNet, Ipv4Net};
use std::net::Ipv4Addr;
use std::ops::RangeInclusive;
use std::time::Duration;

/// Directory below the state directory in which a manager keeps images.
pub const IMAGE_DIR: &str = "images";

/// Control port, the same as Swarm mode's: firewall rules for it can stay.
pub const CONTROL_PORT: u16 = 2377;
/// Docker's usual TCP port for its API over TLS.
pub const DOCKER_TLS_PORT: u16 = 2376;
/// Port of a node's readiness endpoint for external load balancers: next to the control port, and
/// not in common use.
pub const HEALTH_PORT: u16 = 2378;
/// UDP port of VXLAN packets between nodes (RFC 7348 s. 8).
pub const VXLAN_PORT: u16 = 4789;
/// Directory of a daemon's persistent state.
pub const STATE_DIR: &str = "/var/lib/weft";
/// Directory of a daemon's socket and network namespaces.
pub const RUN_DIR: &str = "/run/weft";
/// Directory below [`RUN_DIR`] that the tasks of the shared console mount.
pub const CONSOLE_DIR: &str = "console";
/// Socket in [`CONSOLE_DIR`] on which only the sessions of the console have permissions.
pub const CONSOLE_SOCKET_NAME: &str = "api.sock";
/// File in [`CONSOLE_DIR`] with the daemon's version.
pub const CONSOLE_VERSION_NAME: &str = "version";
/// Name of the service that serves the shared console.
pub const CONSOLE_SERVICE: &str = "weft-console";
/// Name of the socket within the run directory.
pub const SOCKET_NAME: &str = "weft.sock";
/// Name of the socket of Docker's API within the run directory.
pub const DOCKER_SOCKET_NAME: &str = "docker.sock";

/// Starts the user agent with which the daemon calls its own control socket for a client of the
/// Docker socket. The rest of the word names that client in the audit log.
pub const CALLER_PREFIX: &str = "weft-for/";

/// Automatic published ports, as in Swarm mode: above common services, below Linux's ephemeral
/// range (32768), so that outgoing connections never hold one.
pub const AUTO_PORTS: RangeInclusive<u16> = 30000..=32767;
/// Number of terminated tasks whose records are kept per slot.
pub const TASK_HISTORY: usize = 5;
/// Delay between a task's exit and its restart: long enough that a crash loop does not keep a node
/// busy, short enough for a quick recovery.
pub const RESTART_DELAY: Duration = Duration::from_secs(5);
/// Grace period between a task's stop signal and SIGKILL; the same as Docker's.
pub const STOP_GRACE: Duration = Duration::from_secs(10);
/// Signal that stops a task.
pub const STOP_SIGNAL: &str = "SIGTERM";
/// Permissions of a secret's or config's file in a task; the same as Swarm mode's.
pub const FILE_MODE: u32 = 0o444;
/// Directory of secrets that are mounted without an absolute path; the same as in Swarm mode.
pub const SECRETS_DIR: &str = "/run/secrets";
/// Validity of a node's certificate: a stolen one is soon worthless, and nodes renew at half-life,
/// so they survive half a day without managers.
pub const CERTIFICATE_TTL: Duration = Duration::from_secs(24 * 3600);
/// Range of that validity: with a shorter one, nodes would lose their certificates during a short
/// outage of the managers; with a longer one, a stolen certificate would stay useful for months.
pub const CERTIFICATE_TTLS: RangeInclusive<Duration> =
    Duration::from_secs(3600)..=Duration::from_secs(90 * 24 * 3600);
/// Minimum validity in development mode, for tests that need many renewals.
pub const CERTIFICATE_TTL_DEVELOPMENT: Duration = Duration::from_secs(2);
/// How long a worker may be off beyond the validity of its certificate, and return by itself: as
/// long as certificates are valid in Swarm mode.
pub const CERTIFICATE_GRACE: Duration = Duration::from_secs(90 * 24 * 3600);
/// Longest grace period: a year covers seasonal machines.
pub const CERTIFICATE_GRACE_MAX: Duration = Duration::from_secs(366 * 24 * 3600);
/// How long a node may be down before its tasks are orphaned and their addresses are free again. A
/// day, as in swarmkit: until then the node may come back and stop them itself.
pub const ORPHAN_AFTER: Duration = Duration::from_secs(24 * 3600);
/// Rotation interval of data-plane keys; the same as Swarm mode's.
pub const KEY_ROTATION: Duration = Duration::from_secs(12 * 3600);
/// New networks are encrypted between nodes: users should not have to trust the underlying network.
pub const NETWORK_ENCRYPTED: bool = true;
/// UDP port of WireGuard packets between nodes.
pub const WIREGUARD_PORT: u16 = 51840;
/// Port of plain HTTP, where nodes route requests to services.
pub const HTTP_PORT: u16 = 80;
/// Port of HTTPS, where nodes route requests to services.
pub const HTTPS_PORT: u16 = 443;

/// Prefix length of a network's subnet: 254 addresses.
pub const SUBNET_PREFIX: u8 = 24;
/// Prefix length of a network's IPv6 subnet: what software and users expect (RFC 7421).
pub const SUBNET6_PREFIX: u8 = 64;

/// Restart policy of services: always, as in Swarm mode.
pub const RESTART: RestartPolicy = RestartPolicy {
    condition: RestartCondition::Any,
    delay: RESTART_DELAY,
    max_attempts: 0,
    window: Duration::ZERO,
};
/// Restart policy of jobs: only after a failure.
pub const JOB_RESTART: RestartPolicy =
    RestartPolicy { condition: RestartCondition::OnFailure, ..RESTART };
/// Restarts of a slot in one run of a scheduled job whose policy has no limit. Three attempts outlast a
/// brief failure, and the next run is another chance.
pub const SCHEDULED_RUN_RESTARTS: u32 = 2;
/// Rolling update: one slot at a time, stop-first, paused at the first failure while the other
/// slots keep running the old spec; as in Swarm mode.
pub const UPDATE: UpdateConfig = UpdateConfig {
    parallelism: 1,
    delay: Duration::ZERO,
    order: UpdateOrder::StopFirst,
    automatic_order: false,
    monitor: MONITOR,
    failure_action: FailureAction::Pause,
    max_failure_ratio: Ratio::NONE,
};
/// What Weft's own commands start from, for updates and rollbacks.
pub const AUTOMATIC_UPDATE: UpdateConfig = UpdateConfig { automatic_order: true, ..UPDATE };
/// Rollback: the same as a rolling update.
pub const ROLLBACK: UpdateConfig = UPDATE;
/// Time for which an updated task is monitored for failure; the same as Swarm mode's.
pub const MONITOR: Duration = Duration::from_secs(5);
/// Time for which a release watches its new tasks. Programs commonly give up on a
/// connection after ten seconds.
pub const RELEASE_MONITOR: Duration = Duration::from_secs(15);
/// Longest such time, during which the next release waits.
pub const RELEASE_MONITOR_MAX: Duration = Duration::from_secs(3600);
/// How long nodes keep the output of tasks: as long as the history of problems, which points to it.
pub const LOG_MAX_AGE: Duration = Duration::from_secs(7 * 24 * 3600);
/// Bytes of output that a node keeps of one service: about two million lines.
pub const LOG_SERVICE_BYTES: u64 = 256 << 20;
/// Bytes of output that a node keeps in all: a tenth of the disk of a small virtual server.
pub const LOG_NODE_BYTES: u64 = 2 << 30;
/// Number of releases that are kept of each stack; the same as Helm's.
pub const RELEASE_HISTORY: u32 = 10;
/// Largest such number: every manager has them in memory, with their versions of secrets.
pub const RELEASE_HISTORY_MAX: u32 = 50;
/// Interval between health checks; this, their timeout and the number of retries are the same as
/// Docker's.
pub const HEALTH_INTERVAL: Duration = Duration::from_secs(30);
/// See [`HEALTH_INTERVAL`].
pub const HEALTH_TIMEOUT: Duration = Duration::from_secs(30);
/// See [`HEALTH_INTERVAL`].
pub const HEALTH_RETRIES: u32 = 3;
/// No limits and no reservations.
pub const RESOURCES: Resources = Resources { nano_cpus: 0, memory_bytes: 0 };

/// Address pools that subnets are allocated from; the same as Swarm mode's.
pub fn address_pools() -> Vec<IpNet> {
    vec![IpNet::V4(Ipv4Net::new_assert(Ipv4Addr::new(10, 0, 0, 0), 9))]
}

/// First range of the ingress pool. A new cluster adds those that its first machine has free.
pub fn ingress_pool() -> Ipv4Net {
    Ipv4Net::new_assert(Ipv4Addr::new(10, 255, 0, 0), 16)
}

/// Settings of a new cluster.
pub fn settings() -> ClusterSettings {
    ClusterSettings {
        name: None,
        console_url: None,
        address_pools: address_pools(),
        subnet_prefix: SUBNET_PREFIX,
        ingress_pool: ingress_pool(),
        ingress_ranges: Vec::new(),
        certificate_ttl: CERTIFICATE_TTL,
        certificates: crate::object::CertificateSettings::default(),
        key_rotation: KEY_ROTATION,
        ingress_encrypted: NETWORK_ENCRYPTED,
        ingress_nodes: IngressNodes::All,
        metrics_clients: Vec::new(),
        node_access: false,
        image_cache: false,
        reschedule_delay: Duration::ZERO,
        certificate_grace: CERTIFICATE_GRACE,
        passwords_off: false,
        former: FormerSettings::default(),
        log_retention: Default::default(),
        release_history: None,
        release_monitor: None,
        data_ports: DataPorts::default(),
        http: HttpSettings::default(),
        routes: RouteSettings::default(),
    }
}
