//! `weft service ls`.

use crate::cli_context::CliContext;
use crate::fetch;
use crate::output::filter::{Attribute, FilterKey};
use crate::output::row_format::DisplayFields;
use crate::output::{ListArgs, Row};
use crate::render::service;
use crate::render::service::ServiceRow;

impl Row for ServiceRow {
    const FILTERS: &'static [FilterKey] = &[
        ("id", &[]),
        ("label", &[]),
        ("mode", &["replicated", "global", "replicated-job", "global-job"]),
        ("name", &[]),
    ];

    fn id(&self) -> &str {
        self.id.as_str()
    }

    fn attribute(&self, key: &str) -> Attribute<'_> {
        match key {
            "id" => Attribute::Prefix(vec![self.id.as_str()]),
            "mode" => Attribute::Equal(vec![&self.mode]),
            "name" => Attribute::Prefix(vec![self.name.as_str()]),
            _ => Attribute::Labels(&self.labels),
        }
    }

    fn expand(&mut self) {
        self.whole = true;
    }

    fn shown(&self) -> DisplayFields {
        vec![
            ("Image", service::image(self.image.as_ref())),
            ("Ports", service::all_ports(self)),
            ("Replicas", service::replicas(self)),
        ]
    }
}

pub(super) async fn run(context: &CliContext, list: ListArgs) -> anyhow::Result<()> {
    let client = context.connect().await?.with_read_options(list.read);
    let services = fetch::services_in_use(&client, "").await?;
    let mut rows = service::rows(&services);
    service::schedule_runs(&mut rows, context.now());
    list.print(rows, service::table)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::row_format::{ListFormat, lines};
    use crate::render::service::Counts;
    use crate::test_objects;
    use weft_client::in_use::InUse;
    use weft_proto::object::Service;
    use weft_proto::spec::Image;

    #[test]
    fn the_image_field_is_empty_for_a_host_process() {
        let ListFormat::Template(template) = "{{.Name}}:{{.Image}}".parse().unwrap() else {
            panic!("no template");
        };
        let shown = |service: &Service| {
            let counts = Counts { running: 1, wanted: 1, completed: 0 };
            let rows = service::rows(&[(service.clone(), counts, InUse::default())]);
            let value = serde_json::to_value(&rows[0]).unwrap();
            lines(&template, false, &[(value, rows[0].shown())], crate::output::Values::Exact)
                .unwrap()
        };
        let mut web = test_objects::service(1);
        assert_eq!(shown(&web), ["web:"]);
        web.spec.task.image = Some(Image::of("nginx:1.27".parse().unwrap()));
        assert_eq!(shown(&web), ["web:nginx:1.27"]);
    }
}
