//! `weft docker`.

use crate::cli_context::CliContext;
use anyhow::{Context, bail, ensure};
use clap::Args;
use std::ffi::OsString;
use std::fs::DirBuilder;
use std::io;
use std::os::unix::fs::{DirBuilderExt, FileTypeExt};
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{ExitCode, ExitStatus};
use tokio::net::{UnixListener, UnixStream};
use tokio::process::Command;
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;
use weft_docker::{Cluster, Engine};
use weft_proto::defaults::DOCKER_SOCKET_NAME;

/// Options of `weft docker`.
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  weft --context prod docker service ls\n  \
                        weft --context prod docker --listen ~/prod.sock")]
pub(crate) struct DockerArgs {
    /// Serve Docker's API on this socket until Ctrl-C, instead of running docker; for other tools, with
    /// DOCKER_HOST=unix://PATH
    #[arg(long, value_name = "PATH", conflicts_with = "args")]
    listen: Option<PathBuf>,
    /// Command and options of docker
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    args: Vec<OsString>,
}

pub(super) async fn run(context: &CliContext, args: DockerArgs) -> anyhow::Result<ExitCode> {
    if let Some(path) = args.listen {
        return listen(context, &path).await;
    }
    // The daemon of this machine has a socket of its own, which reaches containers too.
    if context.context_in_use()?.is_none() {
        let socket = context.socket().with_file_name(DOCKER_SOCKET_NAME);
        let exists = socket.try_exists().with_context(|| {
            let path = socket.display();
            format!("cannot look for {path}, which only root can open: run this as root")
        })?;
        ensure!(
            exists,
            "there is no socket {}: is the daemon of this machine running?",
            socket.display()
        );
        return docker(&socket, args.args).await;
    }
    let dir = PrivateDir::create()?;
    let socket = dir.0.join(DOCKER_SOCKET_NAME);
    let serving = serve(context, &socket).await?;
    tokio::select! {
        code = docker(&socket, args.args) => code,
        served = serving => served.map(|()| ExitCode::SUCCESS),
    }
}

/// Serves the API until Ctrl-C.
async fn listen(context: &CliContext, path: &Path) -> anyhow::Result<ExitCode> {
    let mut interrupt = signal(SignalKind::interrupt()).context("cannot handle SIGINT")?;
    let mut terminate = signal(SignalKind::terminate()).context("cannot handle SIGTERM")?;
    let serving = serve(context, path).await?;
    let _removed_at_the_end = SocketFile(path.to_owned());
    // Docker's tools want the whole path.
    let whole = std::path::absolute(path).context("cannot find the current directory")?;
    eprintln!("Serving Docker's API: export DOCKER_HOST=unix://{}", whole.display());
    tokio::select! {
        served = serving => served?,
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
    }
    Ok(ExitCode::SUCCESS)
}

/// Binds a socket that only this user can open, and returns its server.
async fn serve(
    context: &CliContext,
    path: &Path,
) -> anyhow::Result<impl Future<Output = anyhow::Result<()>> + use<>> {
    // Also says what is wrong if no manager answers now.
    let channel = context.connect().await?.channel();
    let cluster = match context.context_in_use()? {
        Some((_, bundle)) => Cluster::remote(bundle.channel().unwrap_or(channel), context.clock()),
        None => Cluster::local(channel, Engine::none(), context.clock()),
    };
    remove_stale(path).await;
    let mask = nix::sys::stat::Mode::from_bits_truncate(0o177);
    // No other thread makes files now.
    let before = nix::sys::stat::umask(mask);
    let listener = UnixListener::bind(path);
    nix::sys::stat::umask(before);
    let listener = listener.with_context(|| format!("cannot listen on {}", path.display()))?;
    Ok(async move {
        weft_docker::serve(listener, cluster, CancellationToken::new())
            .await
            .context("the server of Docker's API failed")
    })
}

/// Removes the socket of an earlier command that was killed: nobody answers there.
async fn remove_stale(path: &Path) {
    let found = std::fs::symlink_metadata(path);
    let is_socket = found.is_ok_and(|found| found.file_type().is_socket());
    let refused = |error: io::Error| error.kind() == io::ErrorKind::ConnectionRefused;
    if is_socket && UnixStream::connect(path).await.is_err_and(refused) {
        // If it stays, binding fails and says why.
        drop(std::fs::remove_file(path));
    }
}

/// Runs `docker` on a socket, and returns its exit code.
async fn docker(socket: &Path, args: Vec<OsString>) -> anyhow::Result<ExitCode> {
    // Ctrl-C reaches docker too, which decides what it means.
    let _not_ended_by_it = signal(SignalKind::interrupt()).context("cannot handle SIGINT")?;
    let mut command = Command::new("docker");
    command
        .args(args)
        .env("DOCKER_HOST", format!("unix://{}", socket.display()))
        // Either would lead elsewhere.
        .env_remove("DOCKER_CONTEXT")
        .env_remove("DOCKER_TLS_VERIFY")
        .env_remove("DOCKER_TLS");
    let ended = match command.status().await {
        Err(err) if err.kind() == io::ErrorKind::NotFound => {
            bail!("there is no program docker: install Docker's command line (docker-cli)")
        }
        ended => ended.context("cannot run docker")?,
    };
    Ok(exit_code(ended))
}

/// The code that a shell would see.
fn exit_code(ended: ExitStatus) -> ExitCode {
    let by_signal = || ended.signal().map(|signal| 128 + signal);
    let code = ended.code().or_else(by_signal);
    code.and_then(|code| u8::try_from(code).ok()).map_or(ExitCode::FAILURE, ExitCode::from)
}

/// Folder that only this user can open, removed at the end.
struct PrivateDir(PathBuf);

impl PrivateDir {
    fn create() -> anyhow::Result<Self> {
        let name = format!("weft-docker-{:016x}", rand::random::<u64>());
        let dir = std::env::temp_dir().join(name);
        DirBuilder::new()
            .mode(0o700)
            .create(&dir)
            .with_context(|| format!("cannot create {}", dir.display()))?;
        Ok(PrivateDir(dir))
    }
}

impl Drop for PrivateDir {
    fn drop(&mut self) {
        // What is left is an empty socket.
        drop(std::fs::remove_dir_all(&self.0));
    }
}

/// Socket that is removed at the end.
struct SocketFile(PathBuf);

impl Drop for SocketFile {
    fn drop(&mut self) {
        drop(std::fs::remove_file(&self.0));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_cli::Cli;
    use clap::Parser;

    #[test]
    fn dockers_own_options_reach_it_as_they_are() {
        let line = ["weft", "--context", "prod", "docker", "service", "ls", "-q", "--format", "x"];
        let cli = Cli::try_parse_from(line).unwrap();
        let crate::command::Command::Docker(args) = cli.command else {
            panic!("{:?}", cli.command);
        };
        assert_eq!(args.args, ["service", "ls", "-q", "--format", "x"]);
        assert!(Cli::try_parse_from(["weft", "docker", "--listen", "/x", "ps"]).is_err());
    }

    #[tokio::test]
    async fn only_a_socket_that_nobody_serves_is_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let [left, served, file] = ["left", "served", "file"].map(|name| dir.path().join(name));
        drop(UnixListener::bind(&left).unwrap());
        let _listener = UnixListener::bind(&served).unwrap();
        std::fs::write(&file, "").unwrap();
        for path in [&left, &served, &file] {
            remove_stale(path).await;
        }
        assert_eq!([left, served, file].map(|path| path.exists()), [false, true, true]);
    }

    #[test]
    fn the_exit_code_is_that_of_docker() {
        assert_eq!(exit_code(ExitStatus::from_raw(7 << 8)), ExitCode::from(7));
        assert_eq!(exit_code(ExitStatus::from_raw(2)), ExitCode::from(130));
    }
}
