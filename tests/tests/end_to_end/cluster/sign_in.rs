//! Signing in with OpenID Connect. The steps are in `tests/browser`.

use crate::monitoring::console_browser::run;
use anyhow::ensure;
use std::process::Command;
use weft_tests::Cluster;

fn run_with_providers(cluster: &str, script: &str) -> anyhow::Result<()> {
    let fetched =
        Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/scripts/fetch-oidc-provider.sh"))
            .output()?;
    ensure!(fetched.status.success(), "{}", String::from_utf8_lossy(&fetched.stderr));
    let dir = String::from_utf8(fetched.stdout)?;
    run(Cluster::start(cluster, 3, 0)?, script, &[("OIDC_PROVIDER", dir.trim())])
}

#[test]
fn people_sign_in_at_two_real_providers() -> anyhow::Result<()> {
    run_with_providers("oidc", "sign_in.py")
}

#[test]
fn people_who_are_removed_at_their_provider_lose_their_sessions() -> anyhow::Result<()> {
    run_with_providers("leavers", "leavers.py")
}

#[test]
fn pipelines_deploy_with_their_job_tokens() -> anyhow::Result<()> {
    run(Cluster::start("jobs", 3, 0)?, "job_tokens.py", &[])
}
