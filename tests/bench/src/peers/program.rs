//! Asks the peers' programs, those in `PATH`, for their versions.

use std::process::Command;

/// A program that Weft is compared with.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Program {
    /// Its name in the results.
    pub(crate) name: &'static str,
    /// The command that prints its version.
    ask: [&'static str; 2],
}

pub(crate) const ETCD: Program = Program { name: "etcd", ask: ["etcd", "--version"] };
pub(crate) const SWARM: Program = Program { name: "Swarm mode", ask: ["dockerd", "--version"] };
pub(crate) const NOMAD: Program = Program { name: "Nomad", ask: ["nomad", "--version"] };
pub(crate) const HAPROXY: Program = Program { name: "HAProxy", ask: ["haproxy", "-v"] };
pub(crate) const NGINX: Program = Program { name: "nginx", ask: ["nginx", "-v"] };
pub(crate) const UNBOUND: Program = Program { name: "Unbound", ask: ["unbound", "-V"] };
const WIREGUARD_GO: Program = Program { name: "wireguard-go", ask: ["wireguard-go", "--version"] };
const NFT: Program = Program { name: "nft", ask: ["nft", "--version"] };

/// The peers of the page of figures.
pub(crate) const ALL: [Program; 8] =
    [NOMAD, SWARM, ETCD, HAPROXY, NGINX, UNBOUND, WIREGUARD_GO, NFT];

impl Program {
    /// Returns its name and version; `None` if it does not run.
    pub(crate) fn installed(self) -> Option<String> {
        let [program, flag] = self.ask;
        let output = Command::new(program).arg(flag).output().ok()?;
        let text = output.status.success().then_some([output.stdout, output.stderr].concat())?;
        Some(format!("{} {}", self.name, version_in(&String::from_utf8_lossy(&text))?))
    }

    /// Returns its name, with the version if it has one: `--no-peers` needs no program.
    pub(crate) fn label(self) -> String {
        self.installed().unwrap_or_else(|| self.name.to_owned())
    }
}

/// Finds the first number with a dot in it.
fn version_in(text: &str) -> Option<&str> {
    text.split(|c: char| !c.is_ascii_digit() && c != '.')
        .map(|word| word.trim_matches('.'))
        .find(|word| word.contains('.'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_version_is_found_in_the_output_of_each_program() {
        for (text, version) in [
            ("etcd Version: 3.5.30\nGo Version: go1.26.4", Some("3.5.30")),
            ("Docker version 20.10.24+dfsg1, build 5d6db84", Some("20.10.24")),
            ("Nomad v1.11.3\nBuildDate 2026-03-11", Some("1.11.3")),
            ("nginx version: nginx/1.22.1", Some("1.22.1")),
            ("Exit status 2.", None),
        ] {
            assert_eq!(version_in(text), version);
        }
    }
}
