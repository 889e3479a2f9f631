//! Serves the socket that the tasks of the shared console mount. Anyone may connect: a call has only
//! the permissions of the session that it names.

use crate::control_socket::{self, ControlSwitch};
use anyhow::Context;
use std::convert::Infallible;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::Arc;
use tokio::net::UnixListener;
use tokio_stream::wrappers::UnixListenerStream;
use tokio_util::sync::CancellationToken;
use tonic::Status;
use tonic::body::Body;
use tower::{Service, service_fn};
use weft_proto::defaults::{CONSOLE_DIR, CONSOLE_SOCKET_NAME, CONSOLE_VERSION_NAME};

/// Creates the directory and its socket. Tasks mount the directory, which outlives the daemon.
pub(crate) fn listen(run_dir: &Path) -> anyhow::Result<UnixListener> {
    let dir = run_dir.join(CONSOLE_DIR);
    let (socket, version) = (dir.join(CONSOLE_SOCKET_NAME), dir.join(CONSOLE_VERSION_NAME));
    let failed = || format!("cannot prepare {}", dir.display());
    fs::create_dir_all(&dir).with_context(failed)?;
    let listener = control_socket::listen(&socket)?;
    let publish = || -> io::Result<()> {
        fs::write(&version, env!("CARGO_PKG_VERSION"))?;
        for (path, mode) in [(&dir, 0o755), (&socket, 0o666), (&version, 0o644)] {
            fs::set_permissions(path, Permissions::from_mode(mode))?;
        }
        Ok(())
    };
    publish().with_context(failed)?;
    Ok(listener)
}

/// Serves the socket until `stop`.
pub(crate) async fn serve(
    listener: UnixListener,
    control: Arc<ControlSwitch>,
    stop: CancellationToken,
) {
    let service = service_fn(move |request: http::Request<Body>| {
        let manager = control.console();
        async move {
            let Some(mut manager) = manager else {
                let status = Status::unavailable("this node is not a manager, or is locked");
                return Ok::<_, Infallible>(status.into_http());
            };
            Ok(manager.call(request).await?.map(Body::new))
        }
    });
    let connections = UnixListenerStream::new(listener);
    let serving = weft_proto::http2::server().serve_with_incoming_shutdown(
        service,
        connections,
        stop.cancelled(),
    );
    if let Err(err) = serving.await {
        tracing::error!(%err, "the server of the console's socket failed");
    }
}
