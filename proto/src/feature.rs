//! Lists the features that older releases lack, one row each.
//!
//! Each stored value [says](crate::requirement) which of them it needs. A new row also needs a line in
//! `docs/reference/versions.md`, which the test below prints.

use serde::{Deserialize, Serialize};
use std::fmt;

/// A release that brought features. Its number is stored in the mark of a manager's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Release {
    /// 0.2.0.
    V0_2 = 2,
    /// 0.3.0.
    V0_3 = 3,
    /// 0.4.0.
    V0_4 = 4,
    /// 0.5.0.
    V0_5 = 5,
    /// 0.6.0.
    V0_6 = 6,
}

impl Release {
    /// The release of this program.
    pub const CURRENT: Self = Self::V0_6;
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "0.{}.0", *self as u8)
    }
}

/// The nodes that must support a feature before it is used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Needs {
    /// All managers, since an older one would drop it from the state.
    Managers,
    /// All managers, and the nodes on which it is used. Older workers may stay and join.
    ManagersAndItsNodes,
    /// All nodes, since an older agent would reject or misread its assignments.
    AllNodes,
}

/// What happens when a manager is downgraded after the cluster has used a feature.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Downgrade {
    /// The older release refuses to open the log. This is the default.
    Refused,
    /// It may open the log, for this reason.
    Harmless(&'static str),
}

struct Row {
    name: &'static str,
    release: Release,
    needs: Needs,
    description: &'static str,
    downgrade: Downgrade,
}

macro_rules! features {
    (@downgrade) => { Downgrade::Refused };
    (@downgrade $why:literal) => { Downgrade::Harmless($why) };
    ($(
        $(#[$doc:meta])*
        $variant:ident = $name:literal, $release:ident, $needs:ident, $description:literal
        $(, harmless: $why:literal)?;
    )*) => {
        /// A feature that nodes of an older release lack.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        pub enum Feature {
            $($(#[$doc])* #[serde(rename = $name)] $variant,)*
        }

        impl Feature {
            /// All features, which this release supports.
            pub const ALL: [Self; [$($name),*].len()] = [$(Self::$variant),*];

            const fn row(self) -> &'static Row {
                match self {
                    $(Self::$variant => &Row {
                        name: $name,
                        release: Release::$release,
                        needs: Needs::$needs,
                        description: $description,
                        downgrade: features!(@downgrade $($why)?),
                    },)*
                }
            }
        }
    };
}

features! {
    /// Images, mounts and container options.
    TaskOptions = "task-options", V0_2, ManagersAndItsNodes,
        "images, mounts and container options";
    /// Names with `_` and uppercase letters; aliases and host names with dots.
    Names = "names", V0_2, AllNodes,
        "names with uppercase letters, '_' or '.'";
    /// Placement constraints on the addresses of nodes.
    AddressConstraints = "address-constraints", V0_2, AllNodes,
        "constraints on node.ip";
    /// Volumes as objects of the cluster.
    Volumes = "volumes", V0_2, Managers,
        "volumes";
    /// Exec, port forwarding and file copies in running tasks.
    Access = "access", V0_2, ManagersAndItsNodes,
        "exec, port forwarding and file copies in running tasks",
        harmless: "nothing is stored";
    /// HTTP routing.
    HttpRouting = "http-routing", V0_2, ManagersAndItsNodes,
        "HTTP routing";
    /// Stopped services.
    StoppedServices = "stopped-services", V0_2, Managers,
        "stopped services";
    /// Fractions and more units in the sizes and durations of route labels.
    LabelUnits = "label-units", V0_3, AllNodes,
        "fractions and the units ns, us, d, w and T in route labels";
    /// Reports on the content and the users of data, and choices between copies.
    DataIdentity = "data-identity", V0_3, ManagersAndItsNodes,
        "choices between copies of data";
    /// Tasks that are prepared before the tasks that they replace are stopped.
    PreparedTasks = "prepared-tasks", V0_3, AllNodes,
        "tasks that are prepared before an update stops the old ones",
        harmless: "only updates that are under way use it";
    /// Registry logins of single repositories and services, and credential helpers.
    ScopedLogins = "scoped-logins", V0_3, AllNodes,
        "registry logins of single repositories and services";
    /// Routes that refuse what they cannot guard, forward authentication, and the context of labels.
    RouteGuards = "route-guards", V0_3, ManagersAndItsNodes,
        "shared middlewares, mapped entry points and forward authentication";
    /// Default certificates, and certificates that are ordered through DNS.
    ClusterCertificates = "cluster-certificates", V0_3, ManagersAndItsNodes,
        "default certificates and DNS challenges";
    /// The setting `strict_access`, and what administrators allow single stacks.
    StrictAccess = "strict-access", V0_3, Managers,
        "strict access";
    /// The version of the spec of a service or node, apart from that of its status.
    SpecVersions = "spec-versions", V0_3, Managers,
        "versions of specs",
        harmless: "clients read a service again";
    /// Files that a stack sends to the nodes, options of a tmpfs, and slashes in volume names.
    FileTrees = "file-trees", V0_3, ManagersAndItsNodes,
        "files that are deployed with a stack, and newer mount options";
    /// Tasks that may connect to the addresses of nodes, and `host-gateway`.
    NodeAccess = "node-access", V0_3, ManagersAndItsNodes,
        "access to the nodes' addresses and host-gateway";
    /// Several slices of the ingress pool for one node, and several ranges of that pool.
    IngressGrowth = "ingress-growth", V0_3, AllNodes,
        "added ranges of the ingress pool, and over 241 tasks on a node";
    /// Standalone containers on attachable networks.
    Attachments = "attachments", V0_3, ManagersAndItsNodes,
        "standalone containers on overlay networks";
    /// Templates with conditions, and the other options that Compose files need.
    ComposeOptions = "compose-options", V0_3, AllNodes,
        "templates with conditions and newer Compose options";
    /// Networks with several IPv4 subnets.
    NetworkGrowth = "network-growth", V0_3, AllNodes,
        "networks with added subnets";
    /// Data-plane keys that nodes derive from those of an earlier epoch.
    DerivedKeys = "derived-keys", V0_3, Managers,
        "the key rotation of large clusters";
    /// Images that the managers store, and services that follow a tag.
    StoredImages = "stored-images", V0_3, ManagersAndItsNodes,
        "stored images and followed tags";
    /// Moves, standbys and backups of volumes.
    VolumeJobs = "volume-jobs", V0_3, ManagersAndItsNodes,
        "moves, standbys and backups of volumes";
    /// Public addresses that are on no interface, nodes behind NAT, and relays.
    NatTraversal = "nat-traversal", V0_3, ManagersAndItsNodes,
        "nodes behind NAT";
    /// Reports on the use of CPU and memory.
    Stats = "stats", V0_3, ManagersAndItsNodes,
        "reports on the use of resources",
        harmless: "nothing is stored";
    /// Services that prefer tasks near their clients.
    PreferNear = "prefer-near", V0_3, ManagersAndItsNodes,
        "services that prefer nearby tasks";
    /// Receivers of notifications.
    Notifications = "notifications", V0_3, Managers,
        "notifications";
    /// Passwords and sessions of the console.
    Passwords = "passwords", V0_3, Managers,
        "passwords for the console";
    /// Which data a backup holds, more settings of backup targets, and volumes that outlive nodes.
    DataHistory = "data-history", V0_4, Managers,
        "the history of data in backups, default and read-only backup targets, and volumes that \
         wait for data that was lost with a node";
    /// Tasks whose standard streams belong to a client.
    AttachedRuns = "attached-runs", V0_4, ManagersAndItsNodes,
        "exact input and output of one-off tasks",
        harmless: "such a task ends with its connection";
    /// Records of who set a dump command, and orders that name the tasks in which it may run.
    DumpAuthors = "dump-authors", V0_4, ManagersAndItsNodes,
        "dumps that run with the rights of their author";
    /// Requests for GPUs, and the GPUs of nodes and tasks.
    Gpus = "gpus", V0_4, ManagersAndItsNodes,
        "GPUs";
    /// The label `weft.withhold-ports`.
    WithheldPorts = "withheld-ports", V0_4, Managers,
        "the label weft.withhold-ports";
    /// Published ports on labeled nodes only. An older agent would let its tasks connect to the nodes
    /// that are not its peers.
    IngressNodes = "ingress-nodes", V0_4, AllNodes,
        "ingress nodes";
    /// Conditions of nodes, tasks that outlast an absence of their node, and the settings for that.
    NodeHealth = "node-health", V0_4, Managers,
        "node conditions, the reschedule delay and the grace period of certificates",
        harmless: "they have no effect there";
    /// Releases of stacks, and their settings.
    Releases = "releases", V0_4, Managers,
        "releases of stacks and safe deploys";
    /// The list of problems, its history, and muted problems.
    Problems = "problems", V0_4, Managers,
        "muted problems and the history of problems",
        harmless: "muted problems are reported again";
    /// More kinds and settings of receivers, and the name of the cluster.
    ReceiverOptions = "receiver-options", V0_4, Managers,
        "cluster names, and the newer formats and options of notifications";
    /// Output that outlasts its task, and searches on the nodes.
    RetainedLogs = "retained-logs", V0_4, ManagersAndItsNodes,
        "logs of removed tasks, and searching logs on the nodes",
        harmless: "logs are removed with their tasks again";
    /// A week of coarse measurements, with disks.
    StatsHistory = "stats-history", V0_4, ManagersAndItsNodes,
        "a week of resource usage",
        harmless: "only the nodes store it";
    /// Streams of a task that its client can resume, with reports on the input that was read.
    ResumableRuns = "resumable-runs", V0_5, ManagersAndItsNodes,
        "one-off tasks that outlive a restart of a daemon, and leave unread input alone",
        harmless: "only runs that are under way use it";
    /// Removals that name their data, and checks of the `VOLUME`s of a new image.
    DataPaths = "data-paths", V0_5, ManagersAndItsNodes,
        "checks of an image's volumes, and of the data that a removal deletes",
        harmless: "they are not checked there";
    /// The second [generation](crate::Generation) of defaults.
    ComposeDefaults = "compose-defaults", V0_5, Managers,
        "generation 2 of the defaults";
    /// The interval of health checks in their start period.
    StartInterval = "start-interval", V0_5, Managers,
        "the start interval of health checks",
        harmless: "it is ignored there";
    /// Public DNS names that follow the nodes.
    PublicDns = "public-dns", V0_5, Managers,
        "public DNS names";
    /// Which effects of a problem were muted or reported, and the reasons of mutes.
    ProblemEffects = "problem-effects", V0_5, Managers,
        "reasons for mutes, and reports of problems that get worse",
        harmless: "a mute covers the whole problem there";
    /// Probes of routes, and the baselines that releases store.
    Probes = "probes", V0_5, Managers,
        "probes of routes during a release",
        harmless: "only the requests of visitors count there";
    /// Issuers, their users and sessions, and the setting that turns passwords off.
    Issuers = "issuers", V0_5, Managers, "single sign-on, and turning passwords off";
    /// The third [generation](crate::Generation) of defaults.
    ThirdGeneration = "third-generation", V0_6, Managers,
        "generation 3 of the defaults",
        harmless: "generation 2 applies until it is upgraded again";
    /// Data that outlasts its volume by a day, and the time at which a volume's data was replaced.
    RemovedVolumes = "removed-volumes", V0_6, ManagersAndItsNodes,
        "keeping the data of removed volumes for a day";
    /// The [history](crate::object::History) of the state.
    History = "history", V0_6, Managers,
        "noticing that the managers' disks were put back",
        harmless: "the history starts again after the next upgrade";
    /// The [requests](crate::object::DockerRequest) of Docker's clients.
    DockerRequests = "docker-requests", V0_6, Managers,
        "returning specs to Docker's clients as they wrote them",
        harmless: "specs are returned in normalized form again";
    /// The [grants](crate::object::RefreshGrant) of people who have signed in.
    RefreshTokens = "refresh-tokens", V0_6, Managers,
        "checking sessions at the identity provider";
    /// Tasks that run in the network namespace of another service's task.
    SharedNetworks = "shared-networks", V0_6, ManagersAndItsNodes,
        "services that share a network";
}

impl Feature {
    /// Returns the name by which nodes report it.
    pub fn name(self) -> &'static str {
        self.row().name
    }

    /// Returns a description for error messages and the manual.
    pub fn description(self) -> &'static str {
        self.row().description
    }

    /// Returns the first release that has it.
    pub fn release(self) -> Release {
        self.row().release
    }

    /// Returns the nodes that must support it.
    pub fn needs(self) -> Needs {
        self.row().needs
    }

    /// Returns what a downgrade does once it has been used.
    pub fn downgrade(self) -> Downgrade {
        self.row().downgrade
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MANUAL: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/versions.md");

    fn line(feature: Feature) -> String {
        let (first, rest) = feature.description().split_at(1);
        let available = match feature.needs() {
            Needs::Managers => "Once all managers are upgraded",
            Needs::ManagersAndItsNodes => "On upgraded nodes, once all managers are upgraded",
            Needs::AllNodes => "Once all nodes are upgraded",
        };
        let downgrade = match feature.downgrade() {
            Downgrade::Refused => "Refused".to_owned(),
            Downgrade::Harmless(why) => format!("Possible: {why}"),
        };
        let (first, release) = (first.to_uppercase(), feature.release());
        format!("| {first}{rest} | {release} | {available} | {downgrade} |")
    }

    #[test]
    fn the_table_in_the_manual_has_the_same_rows() {
        let mut features = Feature::ALL;
        features.sort_by_key(|feature| feature.release());
        let expected = features.map(line).join("\n");
        let manual = std::fs::read_to_string(MANUAL).unwrap();
        let table = manual.lines().skip_while(|line| !line.starts_with("| Feature |")).skip(2);
        let found: Vec<_> = table.take_while(|line| line.starts_with('|')).collect();
        assert!(found.join("\n") == expected, "the rows in {MANUAL} must be:\n{expected}");
    }

    #[test]
    fn no_feature_is_newer_than_this_release() {
        assert_eq!(Feature::ALL.map(Feature::release).into_iter().max(), Some(Release::CURRENT));
    }
}
