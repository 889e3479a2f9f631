//! Lists the labels that Weft acts on.
//!
//! An architecture test finds labels in the sources that are missing here, and the tests of
//! admission decide for each one what it means for other stacks, and what an unreadable value does.

macro_rules! labels {
    ($($(#[$doc:meta])* $variant:ident = $key:literal,)*) => {
        /// A label that Weft acts on, or a family of them.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum KnownLabel {
            $($(#[$doc])* $variant,)*
        }

        impl KnownLabel {
            /// All of them.
            pub const ALL: [Self; [$($key),*].len()] = [$(Self::$variant),*];

            /// Returns its key. That of a family ends in a dot, and begins the keys of its members.
            pub const fn key(self) -> &'static str {
                match self {
                    $(Self::$variant => $key,)*
                }
            }
        }
    };
}

labels! {
    /// Of any object: its stack.
    Stack = "weft.stack",
    /// Of any object: its stack, as Docker names it.
    DockerStack = "com.docker.stack.namespace",

    /// Of a service: its `container_name` in the stack file.
    ContainerName = "weft.container-name",
    /// Of a service: the constraint by which `--take-over` holds it on the node of its data.
    TakeOverConstraint = "weft.take-over.constraint",
    /// Of a service: its tasks' host names, if its spec has none.
    DefaultHostname = "weft.default-hostname",
    /// Of a service: its restart policy, if its stack file has none.
    DefaultRestart = "weft.default-restart",
    /// Of a service: whether Traefik's labels define routes, if it has no `traefik.enable`.
    DefaultTraefikEnable = "weft.default-traefik-enable",
    /// Of a service: whether the route labels of its containers define routes.
    RoutesFromLabels = "weft.routes-from-labels",
    /// Of a service: whether a mounted build context is sent with its ignored files.
    SendIgnoredFiles = "weft.send-ignored-files",
    /// Of a service: the interval between checks of its image's tag.
    FollowTag = "weft.follow-tag",
    /// Of a service: the path that releases request from its routes, or `off`.
    Probe = "weft.probe",
    /// Of a service: which tasks are near.
    Prefer = "weft.prefer",
    /// Of a job: its cron schedule.
    Schedule = "weft.schedule",
    /// Of a scheduled job: the time limit of each run.
    RunTimeout = "weft.run-timeout",
    /// Of a service: how long its tasks wait for a node that is down.
    RescheduleDelay = "weft.reschedule-delay",
    /// Of a service: whether its tasks may start for longer than the retries of their health check.
    SlowStart = "weft.slow-start",
    /// Of a service: the replicated system that it is a member of.
    Quorum = "weft.quorum",
    /// Of a service: its problems are muted.
    MuteProblems = "weft.problems.mute",
    /// Of a service: it leaves its published ports to another program.
    WithholdPorts = "weft.withhold-ports",
    /// Of a service: it may publish the ports on which HTTP routes are served.
    TakeHttpPorts = "weft.take-http-ports",
    /// Of a service: the former name of `weft.withhold-ports`.
    ServiceStandby = "weft.standby",
    /// Of a service and its containers: the service that `weft run` has copied.
    Run = "weft.run",
    /// Of a service: HTTP routes.
    Routes = "weft.http.",
    /// Of a service: Traefik's routes.
    TraefikRoutes = "traefik.",
    /// Of a service: Interlock's routes.
    InterlockRoutes = "com.docker.lb.",
    /// Of a service: the only route of the HTTP routing mesh.
    MeshRoute = "com.docker.ucp.mesh.http",
    /// Of a service: several routes of the HTTP routing mesh.
    MeshRoutes = "com.docker.ucp.mesh.http.",
    /// Of a service: Docker Flow's routes.
    DockerFlowRoutes = "com.df.",

    /// Of a container: it asks for access to all nodes, or declines it.
    NodeAccess = "weft.node-access",
    /// Of a container: what answers on a mount of the engine's socket.
    DockerSocket = "weft.docker.socket",
    /// Of a container: the mounts that hold no data.
    IgnoreData = "weft.data.ignore",
    /// Of a container: the mounts that a task and its replacement may write to at the same time.
    OverlapData = "weft.data.overlap",
    /// Of a container: its node starts it after a reboot, without having met a manager.
    StartWithoutManager = "weft.start-without-manager",
    /// Of a container: the URL on its loopback by which its node checks its health.
    HealthCheck = "weft.health-check",
    /// Of a container: other names of services, for its own resolver.
    Links = "weft.link.",
    /// Of a container, set by its node: the task's ID.
    TaskId = "weft.task",
    /// Of a container, set by its node: the node's ID.
    NodeId = "weft.node",
    /// Of a container, set by its node: its texts with secret variables, without their values.
    Unexpanded = "weft.unexpanded",
    /// Of a container in the engine: it is on an overlay network without being a task.
    Standalone = "weft.standalone",
    /// Of a network in the engine: it has the name of an overlay network.
    StandIn = "weft.stand-in",

    /// Of a node: the service cluster whose routes it serves.
    RouterCluster = "http.cluster",
    /// Of a node: it serves published ports and HTTP routes, if only labeled nodes do.
    Ingress = "weft.ingress",
    /// Of a node: the addresses by which public DNS names list it.
    PublicAddr = "weft.public-addr",

    /// Of a secret: the registry or repository of a login.
    Login = "weft.registry",
    /// Of a secret: the service whose login it is.
    LoginService = "weft.registry.service",
    /// Of a secret: the credential helper of a login.
    LoginHelper = "weft.registry.helper",
    /// Of a secret: the variable of its stack that it holds.
    Variable = "weft.variable",
    /// Of a secret, config or volume: the path in a stack's project that it stands for.
    BindPath = "weft.bind.path",
    /// Of a volume: a stack deploys files into it.
    BindFiles = "weft.bind.files",
    /// Of a volume: it has taken over the data of its directory, if this is `true`. Otherwise that move is
    /// unfinished.
    BindTakenOver = "weft.bind.taken-over",

    /// Of a volume: its backup target.
    BackupTarget = "weft.backup.to",
    /// Of a volume: when it is backed up.
    BackupSchedule = "weft.backup.schedule",
    /// Of a volume: which backups are kept.
    BackupKeep = "weft.backup.keep",
    /// Of a volume: the command whose output is backed up.
    BackupDump = "weft.backup.dump",
    /// Of a volume: what its tasks do while it is copied.
    CopyMode = "weft.copy",
    /// Of a volume: how long its tasks may be paused.
    CopyMaxPause = "weft.copy.max-pause",
    /// Of a volume: the interval between updates of its standby.
    VolumeStandby = "weft.standby",
    /// Of a volume: the node of its standby.
    VolumeStandbyNode = "weft.standby.node",
}

impl KnownLabel {
    /// Those that define HTTP routes.
    pub const ROUTES: [Self; 6] = [
        Self::Routes,
        Self::TraefikRoutes,
        Self::InterlockRoutes,
        Self::MeshRoute,
        Self::MeshRoutes,
        Self::DockerFlowRoutes,
    ];

    /// Checks whether a key is this label, or one of this family.
    pub fn matches(self, key: &str) -> bool {
        key == self.key() || (self.key().ends_with('.') && key.starts_with(self.key()))
    }
}
