//! Implements task access for process tasks, through helper processes.

use super::ProcessRuntime;
use crate::session_helper::HelperRequest;
use crate::shim::proxy_protocol_header;
use crate::task_dir::TaskDir;
use crate::{AccessError, FilesRequest, OpenProgram, TaskAccess, session_helper};
use async_trait::async_trait;
use std::io;
use weft_proto::TaskId;
use weft_proto::access::ExecSpec;
use weft_proto::spec::secret_variable::SecretVariables;

#[async_trait]
impl TaskAccess for ProcessRuntime {
    async fn exec(&self, task: TaskId, request: &ExecSpec) -> Result<OpenProgram, AccessError> {
        let dir = self.shared.tasks.dir(task).map_err(AccessError::new)?;
        let request = HelperRequest::Exec { dir: dir.path().to_owned(), order: request.clone() };
        session_helper::start(&self.shared.config.shim_program, request).await
    }

    async fn attach(&self, task: TaskId) -> Result<OpenProgram, AccessError> {
        self.shared.tasks.attach(task, self.shared.keeper(task)).await
    }

    fn secret_variables(&self, task: TaskId) -> Result<SecretVariables, AccessError> {
        let dir = self.shared.tasks.dir(task).map_err(AccessError::new)?;
        dir.variables().map_err(AccessError::new)
    }

    fn is_abandoned(&self, task: TaskId) -> bool {
        self.shared.tasks.is_abandoned(task, &self.shared.keeper(task))
    }

    async fn files(
        &self,
        task: TaskId,
        request: &FilesRequest,
    ) -> Result<OpenProgram, AccessError> {
        let dir = self.shared.tasks.dir(task).map_err(AccessError::new)?;
        let request = files(&dir, task, request.clone()).map_err(AccessError::new)?;
        session_helper::start(&self.shared.config.shim_program, request).await
    }

    fn greeting(&self, task: TaskId, port: u16) -> Vec<u8> {
        let launch = self.shared.tasks.launch(task);
        if launch.is_some_and(|launch| launch.proxy_protocol_ports.contains(&port)) {
            proxy_protocol_header()
        } else {
            Vec::new()
        }
    }
}

fn files(dir: &TaskDir, task: TaskId, request: FilesRequest) -> io::Result<HelperRequest> {
    let not_running = || io::Error::other("the task is not running");
    let record = dir.launch()?.ok_or_else(not_running)?;
    let running = dir.running()?.ok_or_else(not_running)?;
    Ok(HelperRequest::Files {
        process: running.process,
        // Writes outside of mounts go to memory, so they are charged to the task.
        cgroup: Some((record.cgroups, task)),
        order: request,
    })
}
