//! Decides which nodes the programs of a task may connect to. Managers decide it anew whenever the
//! state changes, so access ends with the setting or the allowance that it rests on.

use super::State;
use weft_proto::ServiceId;
use weft_proto::object::Task;
use weft_proto::spec::{NodeAccess, stack_of};

impl State {
    /// Returns the cluster's setting `node_access`.
    pub fn opens_nodes(&self) -> bool {
        self.cluster().is_some_and(|cluster| cluster.settings.node_access)
    }

    /// Returns the access that a task asks for, itself or through the cluster's setting.
    pub fn wanted_node_access(&self, task: &Task) -> NodeAccess {
        let options = &task.spec.options;
        if self.opens_nodes() && !options.declines_node_access() {
            return NodeAccess::All;
        }
        options.requested_node_access()
    }

    /// Returns the access that a task has. Its node adds that internal networks give none.
    pub fn node_access(&self, task: &Task) -> NodeAccess {
        let wanted = self.wanted_node_access(task);
        let granted = task.spec.options.granted_node_access;
        if wanted <= granted {
            return wanted;
        }
        wanted.min(granted.max(self.allowed_node_access(task.service)))
    }

    /// Returns the access that everybody who can write a service may give it.
    pub fn allowed_node_access(&self, service: ServiceId) -> NodeAccess {
        let Some(service) = self.service(service) else {
            // Its tasks are stopping, and nothing tells their stack any more.
            return if self.has_confined_stacks() { NodeAccess::None } else { NodeAccess::All };
        };
        match stack_of(&service.spec.labels) {
            Some(stack) if self.is_confined(stack) => self.node_access_of_stack(stack),
            Some(_) | None => NodeAccess::All,
        }
    }

    /// Returns the access that an admin has allowed the users of a stack.
    pub fn node_access_of_stack(&self, stack: &str) -> NodeAccess {
        self.users()
            .filter(|user| user.operated_stack().is_some_and(|own| own.as_str() == stack))
            .flat_map(|user| &user.allow)
            .map(|allowance| allowance.node_access())
            .max()
            .unwrap_or_default()
    }
}
