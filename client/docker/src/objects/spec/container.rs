//! Converts a task's `ContainerSpec`: what it runs, and how that is isolated.

use crate::error::{ApiError, Result};
use crate::objects::merge::{merge_items, merge_value};
use crate::objects::spec::files::{ConfigReference, SecretReference};
use crate::objects::spec::health::Healthcheck;
use crate::objects::spec::mount::Mount;
use crate::objects::spec::privileges::Privileges;
use crate::objects::spec::{files, image};
use crate::objects::units::{labels, millis, nanos, wire_labels};
use crate::objects::unknown_fields::{Unknown, unsupported};
use serde::{Deserialize, Serialize};
use weft_proto::spec::Labels;
use weft_proto::wire;
use weft_proto::wire::MaterialKind;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct ContainerSpec {
    pub(crate) image: String,
    /// Container labels, as opposed to service labels.
    pub(crate) labels: Labels,
    /// Entry point.
    pub(crate) command: Vec<String>,
    pub(crate) args: Vec<String>,
    hostname: String,
    env: Vec<String>,
    dir: String,
    user: String,
    groups: Vec<String>,
    #[serde(skip_serializing_if = "is_default")]
    privileges: Privileges,
    #[serde(skip_serializing_if = "Option::is_none")]
    init: Option<bool>,
    stop_signal: String,
    #[serde(rename = "TTY")]
    tty: bool,
    open_stdin: bool,
    read_only: bool,
    mounts: Vec<Mount>,
    #[serde(skip_serializing_if = "Option::is_none")]
    stop_grace_period: Option<i64>,
    /// Docker's documentation uses the other spelling, and so do clients generated from it.
    #[serde(skip_serializing_if = "Option::is_none")]
    healthcheck: Option<Healthcheck>,
    hosts: Vec<String>,
    #[serde(rename = "DNSConfig")]
    dns_config: DnsConfig,
    secrets: Vec<SecretReference>,
    configs: Vec<ConfigReference>,
    /// Windows only.
    #[serde(skip_serializing)]
    isolation: String,
    sysctls: Labels,
    capability_add: Vec<String>,
    capability_drop: Vec<String>,
    ulimits: Vec<Ulimit>,
    oom_score_adj: i32,
    #[serde(rename = "*", skip_serializing)]
    unknown: Unknown,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct DnsConfig {
    nameservers: Vec<String>,
    search: Vec<String>,
    options: Vec<String>,
    #[serde(rename = "*", skip_serializing)]
    unknown: Unknown,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Ulimit {
    name: String,
    hard: i64,
    soft: i64,
}

impl From<&wire::TaskSpec> for ContainerSpec {
    fn from(spec: &wire::TaskSpec) -> Self {
        let options = spec.options.clone().unwrap_or_default();
        let dns = options.dns.unwrap_or_default();
        let ulimits = options.ulimits.into_iter().map(|limit| Ulimit {
            name: limit.name,
            hard: limit.hard,
            soft: limit.soft,
        });
        ContainerSpec {
            image: image::show(spec),
            labels: labels(&options.labels),
            command: image::show_command(spec),
            args: spec.command.clone(),
            hostname: spec.hostname.clone(),
            env: spec.env.clone(),
            dir: spec.working_dir.clone(),
            user: spec.user.clone(),
            groups: options.groups,
            privileges: Privileges::of(&options.security_opt),
            init: options.init,
            stop_signal: spec.stop_signal.clone(),
            tty: options.tty,
            open_stdin: options.open_stdin,
            read_only: options.read_only,
            mounts: spec.mounts.iter().map(Into::into).collect(),
            stop_grace_period: spec.stop_grace_ms.map(nanos),
            healthcheck: spec.health.as_ref().map(Into::into),
            hosts: options
                .extra_hosts
                .iter()
                .map(|host| format!("{} {}", host.addr, host.name))
                .collect(),
            dns_config: DnsConfig {
                nameservers: dns.servers,
                search: dns.search,
                options: dns.options,
                unknown: Unknown::default(),
            },
            secrets: files::show(&spec.files, MaterialKind::Secret),
            configs: files::show(&spec.files, MaterialKind::Config),
            isolation: String::new(),
            sysctls: labels(&options.sysctls),
            capability_add: options.cap_add,
            capability_drop: options.cap_drop,
            ulimits: ulimits.collect(),
            oom_score_adj: options.oom_score_adj.unwrap_or_default(),
            unknown: Unknown::default(),
        }
    }
}

impl ContainerSpec {
    /// Applies it to a stored spec.
    pub(super) fn apply_to(
        &self,
        spec: &mut wire::TaskSpec,
        warnings: &mut Vec<String>,
    ) -> Result<()> {
        self.unknown.reject("ContainerSpec")?;
        if !matches!(self.isolation.as_str(), "" | "default") {
            return Err(unsupported("ContainerSpec.Isolation"));
        }
        if self.image.is_empty() {
            return Err(ApiError::invalid("ContainerSpec.Image is missing"));
        }
        let shown = ContainerSpec::from(&*spec);
        image::apply_to(self, spec);
        spec.env = self.variables(warnings);
        spec.hostname.clone_from(&self.hostname);
        spec.working_dir.clone_from(&self.dir);
        spec.user.clone_from(&self.user);
        spec.stop_signal.clone_from(&self.stop_signal);
        spec.stop_grace_ms = merge_value(
            &self.stop_grace_period,
            &shown.stop_grace_period,
            &spec.stop_grace_ms,
            |sent| sent.map(|sent| millis("StopGracePeriod", sent)).transpose(),
        )?;
        spec.health = match &self.healthcheck {
            Some(check) => check.apply_to(spec.health.as_ref())?,
            None => None,
        };
        spec.mounts = merge_items(
            &self.mounts,
            &spec.mounts,
            |mount| mount.into(),
            |_, _| false,
            |sent, _| sent.read(),
        )?;
        spec.files = files::apply_to(&self.secrets, &self.configs, &spec.files)?;
        warnings.extend(files::warnings(&self.secrets, &self.configs));
        let mut options = spec.options.take().unwrap_or_default();
        self.apply_options(&mut options, &shown)?;
        spec.options = (options != wire::ContainerOptions::default()).then_some(options);
        Ok(())
    }

    /// Returns the environment. In Docker, a name without a value unsets the image's variable.
    fn variables(&self, warnings: &mut Vec<String>) -> Vec<String> {
        let (set, unset): (Vec<_>, Vec<_>) = self.env.iter().partition(|v| v.contains('='));
        for name in unset {
            warnings.push(format!(
                "variable {name} has no value and is ignored: the image's value applies"
            ));
        }
        set.into_iter().cloned().collect()
    }

    fn apply_options(&self, options: &mut wire::ContainerOptions, shown: &Self) -> Result<()> {
        options.labels = wire_labels(&self.labels);
        options.groups.clone_from(&self.groups);
        options.security_opt = self.privileges.apply_to(&options.security_opt)?;
        options.init = self.init;
        options.tty = self.tty;
        options.open_stdin = self.open_stdin;
        options.read_only = self.read_only;
        options.extra_hosts =
            merge_value(&self.hosts, &shown.hosts, &options.extra_hosts, |hosts| {
                Ok(hosts.iter().map(|line| read_host(line)).collect::<Result<Vec<_>>>()?.concat())
            })?;
        self.dns_config.unknown.reject("DNSConfig")?;
        let dns = wire::DnsOptions {
            servers: self.dns_config.nameservers.clone(),
            search: self.dns_config.search.clone(),
            options: self.dns_config.options.clone(),
        };
        options.dns = (dns != wire::DnsOptions::default()).then_some(dns);
        options.sysctls = wire_labels(&self.sysctls);
        options.cap_add.clone_from(&self.capability_add);
        options.cap_drop.clone_from(&self.capability_drop);
        let ulimits = self.ulimits.iter().map(|limit| wire::Ulimit {
            name: limit.name.clone(),
            soft: limit.soft,
            hard: limit.hard,
        });
        options.ulimits = ulimits.collect();
        if self.oom_score_adj != shown.oom_score_adj {
            options.oom_score_adj = Some(self.oom_score_adj);
        }
        Ok(())
    }
}

/// Parses a line of `/etc/hosts`: an address and its names.
fn read_host(line: &str) -> Result<Vec<wire::ExtraHost>> {
    let mut words = line.split_whitespace();
    let addr = words.next().unwrap_or_default();
    let hosts: Vec<_> = words
        .map(|name| wire::ExtraHost { name: name.to_owned(), addr: addr.to_owned() })
        .collect();
    if hosts.is_empty() {
        Err(ApiError::invalid(format!(
            "invalid entry {line:?} of Hosts: expected an address and a name"
        )))
    } else {
        Ok(hosts)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_are_lines_of_etc_hosts() {
        let hosts = read_host("192.0.2.1 db db.example").unwrap();
        let names: Vec<_> = hosts.iter().map(|host| host.name.as_str()).collect();
        assert_eq!((names, &*hosts[0].addr), (vec!["db", "db.example"], "192.0.2.1"));
        assert!(read_host("192.0.2.1").is_err());
    }
}
