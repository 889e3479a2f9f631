//! Builds the launch configuration of a task from its spec. Pure.

use crate::task::{FileLookup, container, process, templates};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use weft_proto::NodeId;
use weft_proto::convert::signal_number;
use weft_proto::object::Task;
use weft_runtime::{Bind, LaunchOptions, Limits, NanoCpus, Origin, StopPolicy, TaskLaunch};

/// Default `PATH`, the same as of login shells.
const DEFAULT_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// Path of `weft` itself in tasks: in [`DEFAULT_PATH`], so that `weft whoami` works in every task.
const PROGRAM: &str = "/usr/local/bin/weft";

/// Number of SIGTERM, for a spec without a known signal.
const SIGTERM: u8 = 15;

/// Facts about the node that tasks are given, and paths that are hidden from them.
#[derive(Clone, Debug)]
pub struct NodeFacts {
    /// The node's ID.
    pub id: NodeId,
    /// The node's host name.
    pub hostname: String,
    /// Directories hidden from tasks: keys, state and sockets of the daemon.
    pub hidden_dirs: Vec<PathBuf>,
    /// Directory of the node's volumes. May be hidden.
    pub volumes_dir: PathBuf,
    /// Directory with the socket of the shared console. May be hidden.
    pub console_dir: PathBuf,
    /// Path of the daemon's binary, which tasks see as [`PROGRAM`].
    pub program: Option<PathBuf>,
}

/// Builds the launch configuration of a task in its network namespace, except for its resolv.conf
/// and hosts file, which depend on its networks.
///
/// # Errors
/// Returns the reason if the spec can never run.
pub fn launch(
    task: &Task,
    netns: PathBuf,
    node: &NodeFacts,
    lookup: FileLookup<'_>,
) -> Result<TaskLaunch, String> {
    let spec = &task.spec;
    task.check_templates(node.id, &node.hostname)
        .map_err(|problem| format!("cannot expand the template in the {problem}"))?;
    // As in Docker, so that monitoring agents report the machine's name.
    let hostname = if spec.options.host_network && spec.hostname.is_none() {
        node.hostname.clone()
    } else {
        task.hostname(node.id, &node.hostname)
    };
    let env = environment(task, node);
    let variables = templates::secret_variables(task, lookup)?;
    let files = templates::build_files(task, node, &env, &variables, lookup)?;
    let image = spec.image.as_ref().map(|image| container::container(task, image, node));
    // An image brings its own binaries, and the container engine sets up its mounts.
    let (mounts, options) = match image {
        Some(_) => (Vec::new(), LaunchOptions::default()),
        None => {
            let own_program = node.program.as_deref().map(own_program);
            let mounts = process::mounts(task, node)?;
            let mounts = own_program.into_iter().chain(mounts).collect();
            (mounts, process::options(task)?)
        }
    };
    Ok(TaskLaunch {
        image: image.map(Box::new),
        command: spec.command.clone(),
        env,
        variables,
        files,
        working_dir: PathBuf::from(spec.working_dir.as_deref().unwrap_or("/")),
        user: spec.user.clone(),
        limits: Limits {
            cpu: (spec.limits.nano_cpus > 0).then_some(NanoCpus(spec.limits.nano_cpus)),
            memory_bytes: (spec.limits.memory_bytes > 0).then_some(spec.limits.memory_bytes),
            pids: (spec.options.pids_limit > 0).then_some(spec.options.pids_limit),
        },
        netns: (!spec.options.host_network).then_some(netns),
        proxy_protocol_ports: spec.proxy_protocol.clone(),
        hidden_dirs: node.hidden_dirs.clone(),
        mounts,
        options,
        attached: spec.options.attached,
        hostname,
        preflight: task.replaces.is_some(),
        ..TaskLaunch::new(task.id, Vec::new())
    })
}

fn own_program(program: &Path) -> Bind {
    Bind {
        source: program.to_owned(),
        target: PathBuf::from(PROGRAM),
        read_only: true,
        origin: Origin::Daemon,
    }
}

/// Returns the stop signal and grace period from the spec.
pub fn stop_policy(task: &Task) -> StopPolicy {
    let signal = task.spec.stop_signal.as_deref().and_then(signal_number);
    StopPolicy { signal: signal.unwrap_or(SIGTERM).into(), grace: task.spec.stop_grace }
}

/// Builds the environment variables. Those of the service override defaults, but not the task's
/// identity.
fn environment(task: &Task, node: &NodeFacts) -> BTreeMap<String, String> {
    // An image sets its own `PATH`.
    let path = task.spec.image.is_none().then_some(DEFAULT_PATH);
    let defaults = path.map(|path| ("PATH".to_owned(), path.to_owned()));
    let asked = task.spec.env.iter().map(|line| {
        let (name, value) = line.split_once('=').unwrap_or((line, ""));
        (name.to_owned(), task.expand(value, node.id, &node.hostname))
    });
    let facts = [
        ("WEFT_TASK_ID", task.id.to_string()),
        ("WEFT_TASK_NAME", task.name()),
        ("WEFT_SERVICE_NAME", task.service_name.to_string()),
        ("WEFT_NODE_NAME", node.hostname.clone()),
        ("WEFT_NODE_ID", node.id.to_string()),
    ]
    .map(|(name, value)| (name.to_owned(), value));
    defaults.into_iter().chain(asked).chain(facts).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{node_facts, task};
    use weft_proto::spec::{Image, TaskSpec};

    #[test]
    fn the_environment_identifies_the_task_and_its_node() {
        let mut task = task(1);
        task.spec.env = vec!["A=b=c".into(), "WEFT_TASK_NAME=other".into()];
        let launch = launch(&task, "/ns".into(), &node_facts(), &|_| None).unwrap();
        assert_eq!(launch.env["A"], "b=c");
        assert_eq!(launch.env["WEFT_TASK_NAME"], "web.1");
        assert_eq!(launch.env["WEFT_NODE_NAME"], "host");
        assert_eq!(launch.env["PATH"], DEFAULT_PATH);
        assert_eq!(launch.hostname, "web-1");
        assert_eq!(launch.netns, Some("/ns".into()));
        assert_eq!(launch.hidden_dirs, node_facts().hidden_dirs);
    }

    #[test]
    fn weft_itself_is_a_command_in_every_task() {
        let facts = NodeFacts { program: Some("/tmp/built/weft".into()), ..node_facts() };
        let launch = launch(&task(1), "/ns".into(), &facts, &|_| None).unwrap();
        let [bind] = launch.mounts.as_slice() else { panic!("{:?}", launch.mounts) };
        assert_eq!(bind.source, PathBuf::from("/tmp/built/weft"));
        let dir = bind.target.parent().unwrap().to_str().unwrap();
        assert!(bind.read_only && DEFAULT_PATH.split(':').any(|entry| entry == dir));
    }

    #[test]
    fn its_own_path_wins_over_the_default() {
        let mut task = task(1);
        task.spec.env = vec!["PATH=/opt".into()];
        let launch = launch(&task, "/ns".into(), &node_facts(), &|_| None).unwrap();
        assert_eq!(launch.env["PATH"], "/opt");
    }

    #[test]
    fn a_name_too_long_for_a_host_is_replaced_by_its_identifier() {
        let mut task = task(1);
        task.hostnames = weft_proto::migrate::Hostnames::TASK_NAMES;
        task.service_name = "a".repeat(63).parse().unwrap();
        let launch = launch(&task, "/ns".into(), &node_facts(), &|_| None).unwrap();
        assert_eq!(launch.hostname, task.id.short());
    }

    #[test]
    fn an_image_keeps_its_own_path_and_programs() {
        let facts = NodeFacts { program: Some("/tmp/built/weft".into()), ..node_facts() };
        let mut task = task(1);
        let image = Image::of("nginx:1.27".parse().unwrap());
        task.spec = TaskSpec::of_image(image).into();
        let launch = launch(&task, "/ns".into(), &facts, &|_| None).unwrap();
        assert!(!launch.env.contains_key("PATH"), "{:?}", launch.env);
        assert_eq!(launch.mounts, []);
        assert!(launch.image.is_some() && launch.command.is_empty());
    }

    #[test]
    fn a_task_on_the_host_network_has_the_hostname_of_the_node() {
        let mut task = task(1);
        task.spec.options.host_network = true;
        let launch = launch(&task, "/ns".into(), &node_facts(), &|_| None).unwrap();
        assert_eq!((launch.netns, launch.hostname.as_str()), (None, "host"));
    }

    #[test]
    fn zero_means_no_limit() {
        let launch = launch(&task(1), "/ns".into(), &node_facts(), &|_| None).unwrap();
        assert_eq!(launch.limits, Limits::default());
    }
}
