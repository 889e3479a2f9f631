//! Implements task access for process tasks, through helper processes.

use super::ProcessRuntime;
use crate::session_helper::HelperOrder;
use crate::shim::proxy_protocol_header;
use crate::task_dir::TaskDir;
use crate::{AccessError, FilesOrder, OpenProgram, TaskAccess, session_helper};
use async_trait::async_trait;
use std::io;
use weft_proto::TaskId;
use weft_proto::access::ExecOrder;

#[async_trait]
impl TaskAccess for ProcessRuntime {
    async fn exec(&self, task: TaskId, order: &ExecOrder) -> Result<OpenProgram, AccessError> {
        let dir = self.shared.tasks.dir(task).map_err(AccessError::new)?;
        let order = HelperOrder::Exec { dir: dir.path().to_owned(), order: order.clone() };
        session_helper::start(&self.shared.config.shim_program, order).await
    }

    async fn files(&self, task: TaskId, order: &FilesOrder) -> Result<OpenProgram, AccessError> {
        let dir = self.shared.tasks.dir(task).map_err(AccessError::new)?;
        let order = files(&dir, task, order.clone()).map_err(AccessError::new)?;
        session_helper::start(&self.shared.config.shim_program, order).await
    }

    fn greeting(&self, task: TaskId, port: u16) -> Vec<u8> {
        let launch = self.shared.tasks.launch(task);
        match launch.is_some_and(|launch| launch.proxy_protocol_ports.contains(&port)) {
            true => proxy_protocol_header(),
            false => Vec::new(),
        }
    }
}

fn files(dir: &TaskDir, task: TaskId, order: FilesOrder) -> io::Result<HelperOrder> {
    let not_running = || io::Error::other("the task is not running");
    let record = dir.launch()?.ok_or_else(not_running)?;
    let running = dir.running()?.ok_or_else(not_running)?;
    Ok(HelperOrder::Files {
        process: running.process,
        // Writes outside of mounts go to memory, so they are charged to the task.
        cgroup: Some((record.cgroups, task)),
        order,
    })
}
