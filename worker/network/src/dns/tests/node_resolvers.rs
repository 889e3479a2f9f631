use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::time::Duration;

use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::support::parsed;
use crate::dns::node_resolvers::NodeResolvers;

/// As resolvconf and DHCP clients do.
fn replace(path: &Path, text: &str) {
    let fresh = path.with_extension("new");
    fs::write(&fresh, text).unwrap();
    fs::rename(fresh, path).unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_replaced_symlinked_resolv_conf_is_reloaded_and_an_empty_one_only_if_it_persists() {
    let dir = tempfile::tempdir().unwrap();
    let (link, file) = (dir.path().join("link"), dir.path().join("file"));
    symlink(&file, &link).unwrap();
    fs::write(&file, "nameserver 192.0.2.1\n").unwrap();
    let resolvers = NodeResolvers::read(link);
    let mut conf = resolvers.subscribe();
    assert_eq!(*conf.borrow(), parsed("nameserver 192.0.2.1"));

    let end = CancellationToken::new();
    let following = tokio::spawn(resolvers.follow(end.clone()));
    fs::remove_file(&file).unwrap();
    let unchanged = timeout(Duration::from_secs(3), conf.changed()).await;
    assert!(unchanged.is_err(), "{:?}", conf.borrow());
    replace(&file, "# the one of this machine\n");
    let seen = timeout(Duration::from_secs(10), conf.changed()).await;
    seen.expect("seen within seconds").unwrap();
    assert_eq!(*conf.borrow(), parsed("nameserver 127.0.0.1"));

    let next = "nameserver 192.0.2.2\nsearch example.org\n";
    replace(&file, next);
    let seen = timeout(Duration::from_secs(10), conf.changed()).await;
    seen.expect("seen within seconds").unwrap();
    assert_eq!(*conf.borrow(), parsed(next));
    end.cancel();
    following.await.unwrap();
}
