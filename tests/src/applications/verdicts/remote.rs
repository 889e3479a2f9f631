//! A server outside of the cluster, which jobs call with curl.
//!
//! A call proves that a job runs. The job goes on until it gets its answer, so no trial depends on
//! how long anything takes.

use super::stack::Stack;
use crate::TIMEOUT;
use crate::applications::run::join;
use anyhow::{Context, ensure};
use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::thread;
use std::time::Duration;
use weft_rig::poll;

const ACCEPT_INTERVAL: Duration = Duration::from_millis(50);

/// Listens at `$CLIENT_HOST:$PORT` until it is dropped.
pub(super) struct Remote(TcpListener);

/// A request that waits for its answer. Dropping it makes the caller fail.
pub(super) struct Call {
    path: String,
    stream: TcpStream,
}

impl Remote {
    pub(super) fn listen(stack: &Stack) -> anyhow::Result<Self> {
        let client = stack.site.client()?;
        let address = SocketAddr::from((client.addr(), stack.port));
        // A program that another thread is just starting may still hold the previous listener.
        let bind = || client.netns().run(|| TcpListener::bind(address)).ok()?.ok();
        let listener =
            poll::until(TIMEOUT, bind).with_context(|| format!("cannot listen at {address}"))?;
        listener.set_nonblocking(true)?;
        Ok(Remote(listener))
    }

    /// Waits for the next call, which must be for this path.
    pub(super) fn next_call(&self, path: &str) -> anyhow::Result<Call> {
        let (stream, _) = poll::until(TIMEOUT, || self.0.accept().ok())
            .with_context(|| format!("no job asks for {path}"))?;
        let call = Call::read(stream)?;
        ensure!(call.path == path, "a job asks for {} instead of {path}", call.path);
        Ok(call)
    }

    /// Answers all calls until the work is done.
    pub(super) fn answer_during<T: Send>(
        &self,
        work: impl FnOnce() -> anyhow::Result<T> + Send,
    ) -> anyhow::Result<T> {
        thread::scope(|scope| {
            let working = scope.spawn(work);
            while !working.is_finished() {
                match self.0.accept() {
                    Ok((stream, _)) => Call::read(stream)?.answer()?,
                    Err(_) => thread::sleep(ACCEPT_INTERVAL),
                }
            }
            join(working)
        })
    }
}

impl Call {
    fn read(stream: TcpStream) -> anyhow::Result<Self> {
        stream.set_read_timeout(Some(TIMEOUT))?;
        // All of it, since closing a connection with unread data resets it.
        let head: Vec<String> = BufReader::new(&stream)
            .lines()
            .map_while(Result::ok)
            .take_while(|line| !line.is_empty())
            .collect();
        let path = head.first().and_then(|line| line.split(' ').nth(1));
        let path = path.context("a job has connected without a request")?.to_owned();
        Ok(Call { path, stream })
    }

    pub(super) fn answer(mut self) -> anyhow::Result<()> {
        self.stream
            .write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
            .with_context(|| format!("the job that has asked for {} is gone", self.path))
    }
}
