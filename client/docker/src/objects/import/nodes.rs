//! Copies node labels from the Swarm nodes with the same names, since constraints depend on them.

use crate::error::Result;
use crate::objects::import::{Import, Outcome, swarm};
use crate::objects::units::{labels, wire_labels};
use weft_proto::spec::Labels;
use weft_proto::wire;

const KIND: &str = "node";

impl Import<'_> {
    pub(super) async fn nodes(&mut self) -> Result<()> {
        let request = wire::ListNodesRequest::default();
        let here = self.cluster.control().list_nodes(request).await?.into_inner().nodes;
        for node in &self.swarm.nodes {
            let name = &node.description.hostname;
            let same = |here: &&wire::Node| hostname(here) == name;
            match here.iter().find(same) {
                Some(here) => {
                    self.ids.add(&node.id, &here.id);
                    self.label(node, here).await?;
                }
                None if node.spec.labels.is_empty() => {}
                None => {
                    let why = "it has labels, and is not in this cluster yet".to_owned();
                    self.record(KIND, name, Outcome::Waits, why);
                }
            }
        }
        Ok(())
    }

    /// Adds the labels that are missing.
    async fn label(&mut self, node: &swarm::Node, here: &wire::Node) -> Result<()> {
        let known = labels(&here.spec.clone().unwrap_or_default().labels);
        let (there, missing): (Labels, Labels) =
            node.spec.labels.clone().into_iter().partition(|(key, _)| known.contains_key(key));
        let kept: Labels = known
            .into_iter()
            .filter(|(key, value)| there.get(key).is_some_and(|other| other != value))
            .collect();
        let name = hostname(here);
        if !missing.is_empty() {
            let request = wire::UpdateNodeRequest {
                target: here.id.clone(),
                add_labels: wire_labels(&missing),
                ..wire::UpdateNodeRequest::default()
            };
            if !self.options.dry_run
                && let Err(status) = self.cluster.control().update_node(request).await
            {
                return self.reject(KIND, name, status.into());
            }
            let details = format!("labels {}", written(&missing));
            self.record(KIND, name, Outcome::Updated, details);
        } else if kept.is_empty() && !there.is_empty() {
            self.record(KIND, name, Outcome::Same, String::new());
        }
        if !kept.is_empty() {
            let details = format!("labels {}", written(&kept));
            self.record(KIND, name, Outcome::Kept, details);
        }
        Ok(())
    }
}

fn hostname(node: &wire::Node) -> &str {
    let description = node.description.as_ref();
    description.map_or("", |description| &description.hostname)
}

fn written(labels: &Labels) -> String {
    labels.iter().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join(", ")
}
