//! Causes trouble in the cluster that belongs to no stack, and so must change no verdict.

use crate::TIMEOUT;
use crate::applications::site::Site;
use anyhow::{Context, ensure};
use std::process::Command;
use std::str::FromStr;
use weft_rig::poll;

const IMAGE: &str = "apps.test/django:1";
const SERVER: &str = "python -m http.server 80";
/// Puts a foreign link in place of the task's own. The daemon may repair that in between.
const TAKE_LINK: &str = "until ip link add ext0 type bridge; do ip link del ext0 || exit; done";

/// Something that is wrong or under way while all releases are tried. Its service has its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Disturbance {
    /// A worker, which has a task with a published port, is switched off.
    NodeDown,
    /// A service with a published port crashes at each start.
    CrashLoop,
    /// A job runs throughout.
    RunningJob,
    /// A node fails again and again to attach a running task to the routing mesh.
    UnattachedTask,
}

impl Disturbance {
    /// All, in the order in which they are caused.
    pub const ALL: [Self; 4] =
        [Self::NodeDown, Self::CrashLoop, Self::RunningJob, Self::UnattachedTask];

    fn name(self) -> &'static str {
        match self {
            Self::NodeDown => "node-down",
            Self::CrashLoop => "crash-loop",
            Self::RunningJob => "running-job",
            Self::UnattachedTask => "unattached-task",
        }
    }

    fn cause(self, site: &Site) -> anyhow::Result<()> {
        let name = self.name();
        let create = |options: &str, command: &str| {
            let line = format!(
                "service create --name {name} --image {IMAGE} --pull never --init {options} -- {command}"
            );
            site.weft(&Vec::from_iter(line.split(' '))).map(drop)
        };
        match self {
            Self::NodeDown => {
                create("--mode global --publish 9901:80", SERVER)?;
                site.switch_off_last()
            }
            Self::CrashLoop => {
                create("--detach --publish 9902:80", "python --no-such-option")?;
                site.wait_for_tasks(name, |states| states.contains(&"failed"))
            }
            Self::RunningJob => {
                let options = "--detach --mode replicated-job --constraint node.hostname==n1";
                create(options, "sleep infinity")
            }
            Self::UnattachedTask => {
                create("--publish 9903:80 --constraint node.hostname==n2", SERVER)?;
                let task = site.service_containers(name)?.pop().context("it has no container")?;
                // `docker exec --privileged` fails on a machine that lacks any capability.
                let pid = task.engine.run(&["inspect", "--format", "{{.State.Pid}}", &task.id])?;
                let enter = ["--target", pid.trim(), "--net", "sh", "-c", TAKE_LINK];
                let status = Command::new("nsenter").args(enter).status()?;
                ensure!(status.success(), "cannot take the link of the task: {status}");
                // A new daemon attaches every task again.
                site.restart_daemon("n2")?;
                poll::until(TIMEOUT, || has_unattached_task(site).then_some(()))
                    .context("\"weft status\" does not name the task")
            }
        }
    }
}

impl FromStr for Disturbance {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> anyhow::Result<Self> {
        let found = Self::ALL.into_iter().find(|it| it.name() == text);
        found.with_context(|| format!("expected one of {}", Self::ALL.map(Self::name).join(", ")))
    }
}

/// The disturbances of a cluster.
pub(super) struct Disturbed {
    /// ID of the container of the running job.
    job: Option<String>,
}

impl Disturbed {
    pub(super) fn cause(site: &Site, disturbances: &[Disturbance]) -> anyhow::Result<Self> {
        for disturbance in disturbances {
            let name = disturbance.name();
            disturbance.cause(site).with_context(|| format!("cannot cause {name}"))?;
            println!("Beside {name}");
        }
        if !disturbances.contains(&Disturbance::RunningJob) {
            return Ok(Disturbed { job: None });
        }
        let job = poll::until(TIMEOUT, || job_container(site)).context("the job does not start")?;
        Ok(Disturbed { job: Some(job) })
    }

    /// Checks that the job has run throughout.
    pub(super) fn check(&self, site: &Site) -> anyhow::Result<()> {
        ensure!(job_container(site) == self.job, "the unrelated job was cut short");
        Ok(())
    }
}

fn has_unattached_task(site: &Site) -> bool {
    let problem = format!("network of task {}.1", Disturbance::UnattachedTask.name());
    site.nodes()[0].weft(&["status"]).is_ok_and(|status| status.stdout.contains(&problem))
}

fn job_container(site: &Site) -> Option<String> {
    Some(site.service_containers(Disturbance::RunningJob.name()).ok()?.pop()?.id)
}
