//! Creates remote users, who call the managers from hosts of the rig.

use crate::fleet::{request_id, retried};
use anyhow::{Context, ensure};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use tokio::runtime::Builder;
use tonic::transport::Channel;
use weft_pki::{CertificateChain, PrivateKey, RootCert, UserCredentials, certificate_request};
use weft_proto::wire;
use weft_proto::wire::control_client::ControlClient;
use weft_rig::{Host, contract};

/// An operator who uses the API.
pub(super) struct Operator {
    host: Host,
    managers: Vec<SocketAddr>,
    credentials: Arc<UserCredentials>,
}

impl Operator {
    /// Creates a user with the name of the host.
    pub(super) async fn create(
        control: &ControlClient<Channel>,
        host: Host,
        managers: &[SocketAddr],
    ) -> anyhow::Result<Operator> {
        let key = PrivateKey::generate()?;
        let request = wire::CreateUserRequest {
            name: host.name().to_owned(),
            // Only admins write services without an image. Calls wait alike whatever the role.
            role: wire::UserRole::Admin.into(),
            csr_der: certificate_request(&key)?,
            request_id: request_id(),
            ..wire::CreateUserRequest::default()
        };
        let created = retried(async || control.clone().create_user(request.clone()).await).await?;
        let issued = created.into_inner().certificate.context("no certificate")?;
        let roots = issued.root_der.into_iter().map(|der| RootCert::from_der(der.into()));
        let roots = roots.collect::<Result<Vec<_>, _>>()?;
        let chain = CertificateChain::from_der(issued.chain_der)?;
        let credentials = Arc::new(UserCredentials::new(key, chain, roots)?);
        Ok(Operator { host, managers: managers.to_vec(), credentials })
    }

    /// Blocks while `work` runs on a thread of the user's host, and then closes its connections.
    pub(super) fn run<T: Send, F: Future<Output = anyhow::Result<T>>>(
        &self,
        work: impl FnOnce() -> F + Send,
    ) -> anyhow::Result<T> {
        self.host.netns().run(|| -> anyhow::Result<T> {
            Builder::new_current_thread().enable_all().build()?.block_on(work())
        })?
    }

    /// Returns the managers in turn.
    pub(super) fn manager(&self, turn: usize) -> SocketAddr {
        self.managers[turn % self.managers.len()]
    }

    /// Returns a new connection. Only within [`Operator::run`] does it start from the user's host.
    pub(super) fn channel(&self, turn: usize) -> Channel {
        weft_pki::user_channel(self.manager(turn), Arc::clone(&self.credentials))
    }
}

/// An admin who uses the CLI with a bundle.
pub(super) struct Admin {
    host: Host,
    weft: PathBuf,
    dir: tempfile::TempDir,
}

impl Admin {
    pub(super) fn create(manager: &Host, host: Host, weft: PathBuf) -> anyhow::Result<Admin> {
        let admin = Admin { host, weft, dir: tempfile::tempdir()? };
        let bundle = admin.dir.path().join("ada.weft").display().to_string();
        manager.weft_ok(&["user", "create", "ada", "--role", "admin", "--out", bundle.as_str()])?;
        let import = ["context", "import", bundle.as_str(), "--name", "ada"];
        admin.run("local", &import.map(str::to_owned))?;
        Ok(admin)
    }

    pub(super) fn node_ls(&self) -> anyhow::Result<serde_json::Value> {
        Ok(serde_json::from_str(&self.run("ada", &contract::node_ls())?)?)
    }

    fn run(&self, context: &str, args: &[String]) -> anyhow::Result<String> {
        let mut command = Command::new(&self.weft);
        command
            .args(["--context", context])
            .args(args)
            .env("WEFT_CONFIG", self.dir.path().join("config"))
            .env_remove(contract::SOCKET_ENV)
            .env_remove("WEFT_BUNDLE");
        let output = self.host.run(command)?;
        ensure!(output.success(), "{}", output.combined());
        Ok(output.stdout)
    }
}
