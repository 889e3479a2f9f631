//! Watches the node's `/etc/resolv.conf` for changes.

use std::io;
use std::path::PathBuf;
use std::time::Duration;
use weft_proto::time::next_poll;

use nix::net::if_::if_nametoindex;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tracing::info;

use super::resolv_conf::ResolvConf;

/// Poll interval. It is short because users test a change right away.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Number of polls before a file without resolvers takes effect. Until then it is assumed to be
/// mid-rewrite, and the previous contents stay in use.
const EMPTY_POLLS: u32 = 3;

/// Current contents of the node's resolv.conf. DHCP clients, VPNs and administrators change it at
/// any time.
#[derive(Clone, Debug)]
pub struct NodeResolvers {
    path: PathBuf,
    conf: watch::Sender<ResolvConf>,
}

impl NodeResolvers {
    /// Reads the file at `path`. Falls back to localhost if it cannot be read or lists no resolver.
    pub fn read(path: impl Into<PathBuf>) -> Self {
        let path = path.into();
        let conf = watch::Sender::new(parse(std::fs::read_to_string(&path)).or_local());
        let resolvers = Self { path, conf };
        log(&resolvers.conf.borrow());
        resolvers
    }

    /// Subscribes to the current contents.
    pub fn subscribe(&self) -> watch::Receiver<ResolvConf> {
        self.conf.subscribe()
    }

    /// Polls the file until `shutdown`. Polling a few lines costs less than watching links and
    /// renamed files on any file system.
    pub async fn follow(self, shutdown: CancellationToken) {
        let follow = async {
            let mut empty_for = 0;
            loop {
                next_poll(POLL_INTERVAL).await;
                let conf = parse(tokio::fs::read_to_string(&self.path).await);
                empty_for = if conf.nameservers.is_empty() { empty_for + 1 } else { 0 };
                if (1..EMPTY_POLLS).contains(&empty_for) {
                    continue;
                }
                self.publish(conf.or_local());
            }
        };
        shutdown.run_until_cancelled(follow).await;
    }

    /// Publishes changed contents.
    fn publish(&self, conf: ResolvConf) {
        if *self.conf.borrow() != conf {
            log(&conf);
            self.conf.send_replace(conf);
        }
    }
}

/// Parses the file against the current interfaces, which may appear after the file was written.
fn parse(text: io::Result<String>) -> ResolvConf {
    let interface = |name: &str| if_nametoindex(name).ok();
    ResolvConf::parse(&text.unwrap_or_default(), &interface)
}

fn log(conf: &ResolvConf) {
    info!(resolvers = ?conf.nameservers, search = ?conf.search, "forwarding external names to these resolvers");
}
