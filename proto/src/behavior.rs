//! Names what each [`Generation`] of defaults has changed, one row each.
//!
//! A new refusal, and a new reason for a failing exit code, are such rows too: they would break the
//! scripts of an upgraded cluster. A new row belongs to the generation that is not released yet, and
//! needs a line in `docs/reference/versions.md`, which the test below prints.

use crate::Generation;

macro_rules! behaviors {
    ($($variant:ident = $generation:ident, $what:literal, $before:literal, $after:literal;)*) => {
        /// Something that a generation does differently from the ones before it.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Behavior {
            $(#[doc = $what] $variant,)*
        }

        impl Behavior {
            /// Returns the first generation that has it.
            pub fn generation(self) -> Generation {
                match self {
                    $(Self::$variant => Generation::$generation,)*
                }
            }
        }

        /// The rows of the manual.
        #[cfg(test)]
        const ROWS: &[(Generation, [&str; 3])] =
            &[$((Generation::$generation, [$what, $before, $after]),)*];
    };
}

behaviors! {
    ComposeHostnames = SECOND,
        "Default host name",
        "`shop_web.1`",
        "`shop-web-1`";
    Ipv6OnRequest = SECOND,
        "IPv6 on networks",
        "Unless it is turned off",
        "Only if it is turned on";
    OwnNameIsTask = SECOND,
        "A service's name, inside its only replica",
        "The virtual IP",
        "The task's address";
    DelayedFirstCheck = SECOND,
        "The first health check",
        "At once",
        "When the task opens a port, or when Docker would run it";
    DockerHealthTiming = SECOND,
        "`service_healthy`",
        "As soon as a check passes",
        "When Docker would have seen the check pass";
    ShortPortWait = SECOND,
        "A published port on which a new service does not listen",
        "Delays the task's other ports by 30 s",
        "Delays them by a second";
    QuorumInTurns = SECOND,
        "[Members of a quorum](deployment-rules.md#members-of-a-quorum)",
        "Updated together",
        "One at a time";
    BroadcastAcrossNodes = SECOND,
        "Broadcast and multicast",
        "Stay on the node, unless it has a task of generation 2 on that network",
        "Cross nodes";
    VipAsSource = SECOND,
        "The source address of connections from a service with one replica, as the tasks of a \
         stack see it",
        "The task's address",
        "The virtual IP, for TCP";
    OneShotsComplete = SECOND,
        "A [service without `restart`](compose.md#default-restart-policy) in a file for Compose",
        "Restarted whenever it exits",
        "Restarted after a failure";
    ForwardingWithNetAdmin = SECOND,
        "IPv4 forwarding with `NET_ADMIN`",
        "Off",
        "On";
    ProtectedAddresses = SECOND,
        "A network with an `ipv4_address` and no `ip_range`",
        "Tasks take any free address",
        "Tasks take addresses from a [range](network-behavior.md#virtual-ips-in-stacks) that \
         excludes the fixed address";
    AsksAboutIgnoredFiles = SECOND,
        "With a mount of the build context, such as `.:/app`: files that are in `.gitignore` but \
         not in `.dockerignore`",
        "Left out, with a hint",
        "The first deployment asks you to mount them or to list them in `.dockerignore`";
    Probes = SECOND,
        "[Probes](deployment-rules.md#probes) during a release",
        "Only with the label `weft.probe`",
        "On";
    MonitorsFromFirstTask = SECOND,
        "The [monitoring period](../guides/releases.md#when-a-release-has-succeeded) of a \
         release",
        "Counts from the last new task",
        "Counts from the first";
    InheritedPorts = SECOND,
        "A new task of a service without routes or published ports",
        "Is ready at once",
        "Is ready when it [listens](release-rules.md#when-a-task-is-ready) as the old one \
         did";
    DependenciesFirst = SECOND,
        "A [dependency that a release restarts](deployment-rules.md#dependencies-that-restart)",
        "Stops first, and is updated together with its clients",
        "Starts first if it listens and has no data, and is updated before its clients";
    ExitIsNotAwaited = SECOND,
        "A service with `restart: on-failure` that has exited with 0",
        "Later releases wait for it to exit",
        "They do not";
    KeepsScaling = SECOND,
        "A file without `deploy.replicas`",
        "Sets one replica",
        "Keeps the current number";
    KeepsReplacedSecrets = SECOND,
        "A secret that was replaced outside of a deployment",
        "A rollback of the stack brings the old value back",
        "It keeps its new value";
    RollbackToFailed = SECOND,
        "A rollback to a release that has failed",
        "Needs `--force`",
        "Prints a warning";
    TeamsFormat = SECOND,
        "The format of notifications to a Microsoft Teams URL, without `--format`",
        "JSON",
        "Teams";
    SingleNodeWarning = SECOND,
        "All replicas of a service [on one node](observability.md#causes-of-problems)",
        "A muted problem: no exit status 3, and no notification",
        "A warning";
    RefusesOtherData = SECOND,
        "With safe deploys, a [change of \
         mounts](../guides/volumes.md#changing-mounts-and-images) that gives a service other \
         data",
        "Prints a warning",
        "Needs `--force`";
    RefusesLeavingUnusedData = SECOND,
        "Removing a node with the only copy of an unused volume, or with backups",
        "Prints a warning",
        "Needs `--force`";
    ReadyNeedsIngress = SECOND,
        "[`/readyz`](network-behavior.md#readiness-of-a-node) on a node that is not an ingress \
         node",
        "Status 200",
        "Status 503";
    MaxSizePerFile = SECOND,
        "The log option `max-size` without `max-file`, with Docker",
        "Limits all log files of a container together",
        "Limits each of its three files";
    RefusesUnservedTtls = THIRD,
        "A [TTL below 30 s with Cloudflare](network-behavior.md#providers-of-public-dns-names), \
         or a change to Cloudflare while a name has one",
        "Prints a warning",
        "Is refused";
    KeepsRemovedData = THIRD,
        "The data of a removed volume",
        "Is deleted at once",
        "Is [kept for a day](../guides/volumes.md#undoing-a-removal)";
    KeepsUndeclaredVolumes = THIRD,
        "Relative directories with data, and volumes that the file no longer mounts, at `weft \
         stack rm --volumes`",
        "Are removed",
        "Stay, as with Docker Compose";
    FirstStartNeedsQuorum = THIRD,
        "A task with data that had not started yet when its node rebooted",
        "Starts at once",
        "Waits for a manager with a quorum";
    PathMtuWarning = THIRD,
        "A path between nodes that [loses large packets](network-behavior.md#paths-with-a-smaller-mtu)",
        "A muted problem: no exit status 3, and no notification",
        "A warning";
    KeepsNatThroughFlush = THIRD,
        "Open connections to published ports, at [`nft flush ruleset`](../guides/firewalls.md#reloading-nftables)",
        "Can be reset",
        "Survive";
    WaitsForSlowStarts = THIRD,
        "A task that is [slow to become ready](release-rules.md#how-long-a-task-may-take)",
        "Is stopped after the retries of its health check, or after three minutes without a port \
         that it must open",
        "Gets three minutes, or twice the time of the last task, and keeps starting if no other \
         task serves";
    NeedsOpenPort = THIRD,
        "A release after which a service listens on none of its published ports",
        "Succeeds, with a warning",
        "Does not succeed";
    StopsFirstWithoutRoom = THIRD,
        "A stated `start-first`, if the new task does not fit beside the old one",
        "Fails the update",
        "Stops the old task first";
    PrunesLast = THIRD,
        "Services that `--prune` removes",
        "Are removed first",
        "Serve until the [other services work](deployment-rules.md#renaming-a-service)";
    StillRunningExitCode = THIRD,
        "The exit code when a command stops waiting for an update or a release that goes on",
        "1",
        "124";
    RefusesTinyLogSizes = THIRD,
        "A limit below 64 KiB for the logs that nodes keep",
        "Prints a warning",
        "Is refused";
    CreatedSpecsReadBack = THIRD,
        "The spec of a service that a Docker client has created",
        "Is returned with all defaults, until a Docker client updates it",
        "Is returned [as it was written](swarm-differences.md#what-a-client-reads-back)";
    TitleCaseHeaders = THIRD,
        "Header names that the router sends over HTTP/1",
        "`content-length`",
        "`Content-Length`";
    ChecksSessions = THIRD,
        "[Checking sessions](../guides/identity-providers.md#when-someone-leaves) at the identity \
         provider",
        "Only for issuers with `--scope offline_access`",
        "On";
    RoutesFromLabels = THIRD,
        "Route labels under `labels` in a Compose file",
        "Stay on the containers, with a hint",
        "[Define routes](../start/from-compose.md#routes-under-labels)";
}

#[cfg(test)]
mod tests {
    use super::*;

    const MANUAL: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/versions.md");

    #[test]
    fn the_tables_in_the_manual_have_the_same_rows() {
        let manual = std::fs::read_to_string(MANUAL).unwrap();
        for generation in Generation::LATEST.and_earlier().filter(|it| !it.is_first()) {
            let rows = ROWS.iter().filter(|(first, _)| *first == generation);
            let expected: Vec<_> =
                rows.map(|(_, cells)| format!("| {} |", cells.join(" | "))).collect();
            let heading = format!("## Generation {generation}");
            let found: Vec<_> = manual
                .lines()
                .skip_while(|line| *line != heading)
                .skip_while(|line| !line.starts_with("|---"))
                .skip(1)
                .take_while(|line| line.starts_with('|'))
                .collect();
            assert!(found == expected, "the rows of {heading} must be:\n{}", expected.join("\n"));
        }
    }
}
