//! Changes the service `nginx` while a release waits for its migration, which asks for `/migrate`.

use super::remote::Remote;
use super::stack::Stack;
use super::table::Meanwhile;
use crate::TIMEOUT;
use crate::applications::run::join;
use anyhow::{Context, ensure};
use std::thread;
use weft_rig::poll;

const SERVICE: &str = "nginx";
const REPLICAS: usize = 3;
/// The variable that the colleague sets, and the one that the release sets.
const HOT_FIX: &str = "HOT=1";
const RELEASED: &str = "RELEASE=2";

impl Meanwhile {
    /// Runs a deployment, and holds its migration until the colleague's command has succeeded.
    pub(super) fn during<T: Send>(
        self,
        stack: &Stack,
        deploy: impl FnOnce() -> T + Send,
    ) -> anyhow::Result<T> {
        let remote = Remote::listen(stack)?;
        thread::scope(|scope| {
            let deployment = scope.spawn(|| Ok(deploy()));
            let acted = remote.next_call("/migrate").and_then(|migration| {
                self.act(stack)?;
                migration.answer()
            });
            // After an error, the migration must fail rather than wait.
            drop(remote);
            acted.and(join(deployment))
        })
    }

    fn act(self, stack: &Stack) -> anyhow::Result<()> {
        let service = stack.service(SERVICE);
        let line = match self {
            Meanwhile::Scale => format!("service scale {service}={REPLICAS}"),
            Meanwhile::Update => format!("service update --env-add {HOT_FIX} {service}"),
            Meanwhile::Remove => format!("service rm {service}"),
        };
        stack.site.weft(&Vec::from_iter(line.split(' '))).map(drop)
    }

    /// Checks that what the colleague has done still holds after the release.
    pub(super) fn check(self, stack: &Stack) -> anyhow::Result<()> {
        match self {
            Meanwhile::Scale => wait_for_containers(stack, REPLICAS, RELEASED),
            Meanwhile::Update => wait_for_containers(stack, 1, HOT_FIX),
            Meanwhile::Remove => {
                let listed = stack.site.weft(&["service", "ls", "--format", "{{.Name}}"])?;
                let service = stack.service(SERVICE);
                ensure!(!listed.lines().any(|name| name == service), "{service} is back");
                ensure!(stack.containers(SERVICE)?.is_empty(), "{service} has a container");
                Ok(())
            }
        }
    }
}

/// Waits until the service has so many containers, all of which have this variable.
fn wait_for_containers(stack: &Stack, count: usize, variable: &str) -> anyhow::Result<()> {
    let template = "{{range .Config.Env}}{{println .}}{{end}}";
    let is_so = || {
        let containers = stack.containers(SERVICE).ok().filter(|all| all.len() == count)?;
        containers.iter().try_for_each(|container| {
            let env = container.engine.run(&["inspect", "--format", template, &container.id]);
            env.ok()?.lines().any(|line| line == variable).then_some(())
        })
    };
    poll::until(TIMEOUT, is_so)
        .with_context(|| format!("{SERVICE} does not run {count} containers with {variable}"))
}
