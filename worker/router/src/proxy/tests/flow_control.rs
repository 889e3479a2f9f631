//! Streams that share a connection do not starve each other.

use super::rig::*;
use bytes::Bytes;
use std::time::Duration;
use tokio::time::timeout;
use weft_routes::{Forward, Protocol};

#[test]
fn stalled_downloads_leave_room_for_other_visitors() {
    run(async {
        // More than the sockets of a visitor can buffer.
        const SIZE: usize = 32 << 20;
        let file = Bytes::from(vec![0; SIZE]);
        let port = start(1, 0, true, move |_| std::future::ready(text(file.clone()))).await;
        let forward = Forward { protocol: Protocol::Http2, ..Forward::to(port) };
        let rig = Rig::new(vec![service(route("a.io", forward), &[task(1)])]).await;
        let download = || rig.send(get("a.io", "/").body(empty()).unwrap());
        let mut stalled = Vec::new();
        for _ in 0..8 {
            stalled.push(download().await);
        }
        let whole = timeout(Duration::from_secs(60), body(download().await)).await;
        assert_eq!(whole.unwrap().len(), SIZE);
    });
}
