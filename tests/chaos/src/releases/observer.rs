//! Sends steady requests to a stack, and collects the lines that its tasks write.

use crate::releases::judge::Event;
use chrono::{DateTime, Utc};
use nix::fcntl::OFlag;
use nix::sys::stat::Mode;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;
use weft_rig::Host;
use weft_tests::Cluster;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const PAUSE: Duration = Duration::from_millis(200);
/// Longer than the pause between two lines of a task.
const WINDOW: Duration = Duration::from_millis(2500);

/// Observes until it is dropped.
#[derive(Debug, Default)]
pub(super) struct Observer {
    events: Mutex<Vec<(DateTime<Utc>, Event)>>,
    /// Quadruples the requests: Weft judges error rates only with enough of them.
    pub(super) busy: AtomicBool,
}

impl Observer {
    /// Tasks write to a named pipe in `journal`. That works through a read-only mount, whereas a
    /// writable one would count as data.
    pub(super) fn start(
        cluster: &Cluster,
        stack: &str,
        journal: &Path,
    ) -> anyhow::Result<Arc<Self>> {
        fs::create_dir_all(journal)?;
        let path = journal.join("pipe");
        nix::unistd::mkfifo(&path, Mode::S_IRWXU)?;
        let pipe = File::options().read(true).custom_flags(OFlag::O_NONBLOCK.bits()).open(path)?;
        let observer = Arc::new(Observer::default());
        let (weak, nodes) = (Arc::downgrade(&observer), cluster.managers.clone());
        let (netns, stack) = (cluster.client.netns().clone(), stack.to_owned());
        let observe = move || {
            for node in nodes.iter().cycle() {
                let Some(observer) = weak.upgrade() else { return };
                let failed = |error| Event::RequestFailed(format!("{}: {error}", node.name()));
                let answer = request(node, &stack).unwrap_or_else(failed);
                let lines = BufReader::new(&pipe).lines().map_while(Result::ok);
                let events = lines.filter_map(|line| Event::parse(&line)).chain([answer]);
                observer.events.lock().extend(events.map(|event| (Utc::now(), event)));
                thread::sleep(if observer.busy.load(Ordering::Relaxed) {
                    PAUSE / 4
                } else {
                    PAUSE
                });
            }
        };
        thread::spawn(move || netns.run(observe));
        Ok(observer)
    }

    pub(super) fn count(&self) -> usize {
        self.events.lock().len()
    }

    pub(super) fn has_seen(&self, wanted: impl Fn(&Event) -> bool) -> bool {
        self.events.lock().iter().any(|(_, event)| wanted(event))
    }

    /// Returns the events of the next few seconds.
    pub(super) fn watch(&self) -> BTreeSet<Event> {
        let start = self.count();
        thread::sleep(WINDOW);
        self.events.lock().iter().skip(start).map(|(_, event)| event.clone()).collect()
    }

    /// Removes the events so far, and returns them with a summary of their times.
    pub(super) fn take(&self) -> (Vec<Event>, String) {
        let events = std::mem::take(&mut *self.events.lock());
        let mut spans = BTreeMap::new();
        for (at, event) in &events {
            let span = spans.entry(event).or_insert((at, at, 0));
            *span = (span.0, at, span.2 + 1);
        }
        let lines = spans.into_iter().map(|(event, (first, last, count))| {
            format!(
                "{} to {} {count:4} x {event:?}\n",
                first.format("%T%.3f"),
                last.format("%T%.3f")
            )
        });
        let summary = BTreeSet::from_iter(lines).into_iter().collect();
        (events.into_iter().map(|(_, event)| event).collect(), summary)
    }
}

fn request(node: &Host, stack: &str) -> io::Result<Event> {
    let mut stream = TcpStream::connect_timeout(&(node.addr(), 80).into(), REQUEST_TIMEOUT)?;
    stream.set_read_timeout(Some(REQUEST_TIMEOUT))?;
    let request = format!("GET / HTTP/1.1\r\nHost: {stack}.test\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes())?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    let status = response.lines().next().unwrap_or("no response");
    response.lines().find_map(Event::parse).ok_or_else(|| io::Error::other(status))
}
