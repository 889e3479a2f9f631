//! Says what takes the place of the commands and flags of Docker that Weft lacks.

const DEPLOY: &str = "to deploy a Compose file, use 'weft stack deploy STACK'";
const BUILD: &str = "'weft stack deploy STACK' builds the images of a Compose file; 'weft image push \
                     IMAGE' sends one that Docker has built";
const TASKS: &str =
    "containers are tasks: use 'weft stack ps STACK', 'weft service ps SERVICE' or 'weft node ps'";

/// Commands, each with a tip. One without a group also applies after `compose`, `container` and the
/// like. Those that a group of Weft has under the same name need no row.
pub(super) const COMMANDS: &[(&[&str], &str)] = &[
    (&["compose", "up", "deploy", "compose create", "service deploy"], DEPLOY),
    (&["down", "compose rm"], "use 'weft stack rm STACK'"),
    (&["watch"], "files are not watched: after a change, run 'weft stack deploy STACK' again"),
    (&["convert", "bridge", "compose config"], "'weft stack config' prints the merged files"),
    (&["compose ls"], "use 'weft stack ls'"),
    (&["compose ps"], "use 'weft stack ps STACK'"),
    (&["compose logs"], "use 'weft stack logs STACK'"),
    (&["compose run"], "use 'weft run --like SERVICE COMMAND'"),
    (&["stack inspect"], "use 'weft stack services STACK' or 'weft stack history STACK'"),
    (&["stack update"], "change the files, and run 'weft stack deploy STACK' again"),
    (&["swarm"], "use 'weft cluster'; 'weft node add USER@HOST' sets up servers over SSH"),
    (&["container", "ps", "container ls", "container list"], TASKS),
    (&["ls"], "use 'weft stack ls', 'weft service ls' or 'weft node ls'"),
    (&["logs"], "use 'weft service logs SERVICE' or 'weft stack logs STACK'"),
    (&["attach"], "use 'weft service logs --follow SERVICE', or 'weft exec -it SERVICE sh'"),
    (&["create", "container run"], "use 'weft service create --name NAME --image IMAGE'"),
    (&["inspect"], "name the kind of object, as in 'weft service inspect SERVICE'"),
    (&["update"], "use 'weft service update SERVICE', or 'weft cluster update' for settings"),
    (&["rm"], "use 'weft service rm SERVICE' or 'weft stack rm STACK'"),
    (&["start", "unpause"], "use 'weft service start SERVICE'"),
    (&["stop", "kill", "pause"], "use 'weft service stop SERVICE'"),
    (&["restart"], "use 'weft service restart SERVICE'"),
    (&["scale"], "use 'weft service scale SERVICE=N'"),
    (&["rename"], "a service keeps its name: use 'weft service create', then 'weft service rm'"),
    (&["port"], "'weft service ls' lists the published ports, and 'weft route ls' the routes"),
    (&["wait"], "commands wait unless you detach; 'weft service ps SERVICE' shows how tasks ended"),
    (&["container top", "compose top"], "use 'weft exec SERVICE ps', or 'weft stats --tasks'"),
    (&["export"], "to copy the files of a task, use 'weft cp'"),
    (&["diff"], "'weft stack diff STACK' compares releases; 'weft cp' copies the files of a task"),
    (&["checkpoint"], "tasks have no checkpoints; 'weft volume backup VOLUME' saves their data"),
    (&["build", "builder", "buildx", "bake", "commit"], BUILD),
    (&["images", "image inspect", "image history"], "'weft image ls' lists the stored images"),
    (&["history"], "'weft stack history STACK' lists releases, and 'weft image ls' images"),
    (&["rmi"], "use 'weft image rm IMAGE'"),
    (&["push", "publish"], "'weft image push IMAGE' stores an image in the cluster"),
    (&["tag"], "use 'weft image push --name NAME IMAGE'"),
    (
        &["load", "import"],
        "'weft image push --input FILE IMAGE' reads an archive of \"docker save\"; 'weft cluster \
         import' takes over a swarm",
    ),
    (
        &["pull"],
        "nodes pull images by themselves; for tags that have moved, use 'weft stack deploy \
         --resolve-image always STACK'",
    ),
    (
        &["save", "search", "manifest", "trust"],
        "keep using Docker for this; 'weft image ls' lists the images that the cluster stores",
    ),
    (
        &["plugin"],
        "install plugins with Docker on each node; 'weft volume create --driver' uses one",
    ),
    (&["system", "info"], "use 'weft cluster info' or 'weft status'"),
    (&["system df"], "use 'weft volume ls --disks', 'weft volume ls' or 'weft image ls'"),
    (&["prune"], "nodes remove old containers by themselves; for images, use 'weft image prune'"),
    (&["volumes"], "use 'weft volume ls'"),
    (&["volume prune"], "find unused ones with 'weft volume ls', then use 'weft volume rm VOLUME'"),
    (&["network prune"], "use 'weft network rm NETWORK', which refuses one that is in use"),
    (&["network connect"], "use 'weft service update --network-add NETWORK SERVICE'"),
    (&["network disconnect"], "use 'weft service update --network-rm NETWORK SERVICE'"),
    (&["context show", "context inspect"], "use 'weft context ls'"),
    (
        &["context update"],
        "use 'weft context rm', then 'weft context create' or 'weft context import'",
    ),
];

/// Commands of Weft with the name of one of Docker's, but another purpose.
pub(super) const NAMESAKES: &[(&str, &str)] = &[
    ("run", "to run an image, use 'weft service create --name NAME --image IMAGE'"),
    ("login", "for an image registry, use 'weft registry login'"),
    ("logout", "for an image registry, use 'weft registry logout'"),
    ("top", "for the processes of a task, use 'weft exec SERVICE ps'"),
];

/// Commands of Weft, each with flags that Docker's counterpart has, and a tip.
pub(super) const FLAGS: &[(&str, &[&str], &str)] = &[
    ("stack deploy", &["-f", "--file"], "use 'weft stack deploy -c FILE STACK'"),
    ("stack config", &["-f", "--file"], "use 'weft stack config -c FILE'"),
    ("stack config", &["-q", "--quiet"], "use 'weft stack config --check'"),
    ("stack deploy", &["-p", "--project-name"], "the name comes last: 'weft stack deploy STACK'"),
    ("stack deploy", &["--remove-orphans"], "use 'weft stack deploy --prune STACK'"),
    ("stack deploy", &["--pull"], "use 'weft stack deploy --resolve-image always STACK'"),
    ("stack deploy", &["--force-recreate"], "use 'weft service restart SERVICE'"),
    ("stack deploy", &["--scale"], "use 'weft service scale SERVICE=N'"),
    ("stack deploy", &["--no-deps"], "use 'weft stack deploy --service SERVICE STACK'"),
    ("stack deploy", &["--wait"], "'weft stack deploy STACK' waits unless you detach"),
    ("stack rm", &["--remove-orphans"], "'weft stack rm STACK' removes all of its services"),
    ("stack ps", &["-a", "--all"], "'weft stack ps STACK' also lists the tasks that have ended"),
    (
        "service ps",
        &["-a", "--all"],
        "'weft service ps SERVICE' also lists the tasks that have ended",
    ),
    ("service create", &["--restart"], "use 'weft service create --restart-condition'"),
    ("service create", &["-m", "--memory"], "use 'weft service create --limit-memory'"),
    ("service create", &["--cpus"], "use 'weft service create --limit-cpu'"),
    ("service update", &["-e", "--env"], "use 'weft service update --env-add'"),
    ("service update", &["-p", "--publish"], "use 'weft service update --publish-add'"),
    ("node add", &["-i", "--ssh-key"], "name the key in ~/.ssh/config, or load it with ssh-add"),
    ("node add", &["-p", "--port"], "use 'weft node add USER@HOST:PORT'"),
    ("node add", &["--local"], "for this machine, use 'weft cluster init'"),
    ("node update", &["--role"], "use 'weft node promote NODE' or 'weft node demote NODE'"),
    ("cluster update", &["--cert-expiry"], "use 'weft cluster update --cert-ttl'"),
    ("exec", &["-T"], "'weft exec' has a terminal only with -t"),
    ("stats", &["--no-stream"], "'weft stats' prints once; 'weft top' is the live view"),
    ("", &["-H", "--host"], "use 'weft context create NAME ssh://USER@HOST'"),
];
