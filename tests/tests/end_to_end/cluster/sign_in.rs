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

/// With one manager, which all sign-ins reach.
fn run_with_imitation(cluster: &str, case: &str) -> anyhow::Result<()> {
    run(Cluster::start(cluster, 1, 0)?, "provider_differences.py", &[("CASE", case)])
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
fn leavers_lose_their_sessions_although_authelia_signs_their_old_claims_again() -> anyhow::Result<()>
{
    run_with_imitation("authelia", "leavers_of_authelia")
}

#[test]
fn a_short_outage_of_ldap_behind_authelia_signs_nobody_out() -> anyhow::Result<()> {
    run_with_imitation("ldap", "outage_of_ldap")
}

#[test]
fn checks_do_not_use_up_the_rate_limit_of_authelia() -> anyhow::Result<()> {
    run_with_imitation("throttle", "rate_limit_of_authelia")
}

#[test]
fn people_without_the_role_offline_access_sign_in_at_keycloak() -> anyhow::Result<()> {
    run_with_imitation("keycloak", "offline_access_at_keycloak")
}

#[test]
fn the_audit_log_says_that_clusters_cannot_share_a_client_of_dex() -> anyhow::Result<()> {
    run_with_imitation("dex", "shared_client_at_dex")
}

#[test]
fn pipelines_deploy_with_their_job_tokens() -> anyhow::Result<()> {
    run(Cluster::start("jobs", 3, 0)?, "job_tokens.py", &[])
}
