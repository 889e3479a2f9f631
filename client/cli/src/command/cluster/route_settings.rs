//! The options of `weft cluster update` for entry points and middlewares.

use crate::command::stack::files;
use crate::output;
use anyhow::Context as _;
use clap::Args;
use std::path::PathBuf;
use weft_proto::wire;
use weft_routes::EntryPoint;
use weft_stack::TraefikFile;

/// What the labels of HTTP routes can refer to by name.
#[derive(Debug, Default, Args)]
pub(super) struct RouteSettingsArgs {
    /// Map an entry point of Traefik to the HTTP or HTTPS port, optionally for some clients only,
    /// e.g. lan=https:10.0.0.0/8, or turn it off (repeatable)
    #[arg(long, value_name = "NAME=http|https|off[:CIDR,...]", value_parser = entry_point)]
    http_entrypoint_add: Vec<wire::Label>,
    /// Remove the mapping of an entry point (repeatable)
    #[arg(long, value_name = "NAME")]
    http_entrypoint_rm: Vec<String>,
    /// Set an option of the middleware NAME@file, with a key as in Traefik's labels, e.g.
    /// lan.ipallowlist.sourcerange=10.0.0.0/8 (repeatable)
    #[arg(long, value_name = "NAME.KEY=VALUE", value_parser = option)]
    http_middleware_add: Vec<wire::Label>,
    /// Remove a middleware with all of its options (repeatable)
    #[arg(long, value_name = "NAME")]
    http_middleware_rm: Vec<String>,
    /// Add or replace the middlewares and servers transports that a dynamic configuration of
    /// Traefik in YAML defines (repeatable)
    #[arg(long, value_name = "FILE")]
    http_middleware_file: Vec<PathBuf>,
}

impl RouteSettingsArgs {
    /// Reads the files, and returns the change; `None` if no option was given.
    pub(super) fn change(&self) -> anyhow::Result<Option<wire::RouteSettingsChange>> {
        let mut replace_middlewares: Vec<wire::Label> = Vec::new();
        for path in &self.http_middleware_file {
            let name = path.display().to_string();
            let bytes = (files::SOURCES.read)(path)
                .with_context(|| format!("cannot read --http-middleware-file {name}"))?;
            let file = TraefikFile::read(&name, &bytes)?;
            output::warnings(&file.hints);
            // A later file replaces a middleware, rather than mixing its options with earlier ones.
            let owner = |key: &str| key.split('.').next().map(str::to_ascii_lowercase);
            replace_middlewares.retain(|known| {
                file.options.iter().all(|(key, _)| owner(key) != owner(&known.key))
            });
            let label = |(key, value)| wire::Label { key, value };
            replace_middlewares.extend(file.options.into_iter().map(label));
        }
        let change = wire::RouteSettingsChange {
            remove_entry_points: self.http_entrypoint_rm.clone(),
            add_entry_points: self.http_entrypoint_add.clone(),
            remove_middlewares: self.http_middleware_rm.clone(),
            add_middlewares: self.http_middleware_add.clone(),
            replace_middlewares,
        };
        Ok(Some(change).filter(|change| *change != wire::RouteSettingsChange::default()))
    }
}

fn entry_point(text: &str) -> Result<wire::Label, String> {
    let label = pair(text).ok_or("expected NAME=http, NAME=https or NAME=off")?;
    label.value.parse::<EntryPoint>().map_err(|error| error.to_string())?;
    Ok(label)
}

fn option(text: &str) -> Result<wire::Label, &'static str> {
    let label = pair(text).filter(|label| label.key.contains('.'));
    label.ok_or("expected NAME.KEY=VALUE, as in zip.compress=true")
}

fn pair(text: &str) -> Option<wire::Label> {
    let (key, value) = text.split_once('=')?;
    Some(wire::Label { key: key.trim().to_owned(), value: value.trim().to_owned() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_may_contain_the_signs_that_end_its_key() {
        assert_eq!(entry_point("lan=https:fd00::/8").unwrap().value, "https:fd00::/8");
        assert_eq!(option("a.forwardauth.address=http://a/?b=c").unwrap().value, "http://a/?b=c");
        assert!(entry_point("lan").is_err() && entry_point("lan=8443").is_err());
        assert!(option("zip=a.b").is_err() && option("zip.compress").is_err());
    }

    #[test]
    fn a_later_file_replaces_a_whole_middleware() {
        let dir = tempfile::tempdir().unwrap();
        let file = |name: &str, middlewares: &str| {
            let path = dir.path().join(name);
            std::fs::write(&path, format!("http: {{middlewares: {middlewares} }}")).unwrap();
            path
        };
        let http_middleware_file = vec![
            file("1", "{a: {compress: {}}, b: {compress: {}}}"),
            file("2", "{A: {addPrefix: {prefix: /x}}}"),
        ];
        let args = RouteSettingsArgs { http_middleware_file, ..RouteSettingsArgs::default() };
        let options = args.change().unwrap().unwrap().replace_middlewares;
        let keys: Vec<_> = options.iter().map(|option| option.key.as_str()).collect();
        assert_eq!(keys, ["b.compress", "A.addPrefix.prefix"]);
        assert_eq!(RouteSettingsArgs::default().change().unwrap(), None);
    }
}
