use super::*;
use futures::FutureExt;
use std::io::Read;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::task::yield_now;
use tokio::time::timeout;

const CEILING: Duration = Duration::from_secs(30);

fn busy() -> WriteBatcher {
    let batcher = WriteBatcher::default();
    batcher.0.lock().writes = BUSY_WRITES;
    batcher
}

async fn pair(batcher: &WriteBatcher) -> (Batched, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let stream = TcpStream::connect(listener.local_addr().unwrap()).await;
    let (peer, _) = listener.accept().await.unwrap();
    (batcher.attach(stream.unwrap()), peer)
}

async fn read_all(mut peer: TcpStream) -> Vec<u8> {
    let mut all = Vec::new();
    let read = timeout(CEILING, peer.read_to_end(&mut all)).await;
    read.unwrap().unwrap();
    all
}

/// Writes small chunks until the socket buffer is full, and returns the bytes written.
async fn fill(io: &mut Batched) -> Vec<u8> {
    let mut all = Vec::new();
    while io.socket.lock().backlog.is_none() {
        let part = format!("{:1000}", all.len());
        io.write_all(part.as_bytes()).await.unwrap();
        all.extend(part.bytes());
        yield_now().await;
    }
    all
}

#[tokio::test]
async fn writes_of_any_size_arrive_in_order() {
    let (mut io, peer) = pair(&busy()).await;
    let mut all = Vec::new();
    for (letter, size) in (b'a'..).zip([3, BUFFER_MAX, 1, 0, 5000, BUFFER_MAX - 1, 1, 1]) {
        let part = vec![letter; size];
        let (one, other) = part.split_at(size / 2);
        let halves = [one, other].map(IoSlice::new);
        assert_eq!(io.write_vectored(&halves).await.unwrap(), size);
        all.extend(part);
    }
    drop(io);
    assert_eq!(read_all(peer).await, all);
}

#[tokio::test]
async fn writes_are_deferred_only_while_the_thread_is_busy() {
    let batcher = WriteBatcher::default();
    let (mut io, _peer) = pair(&batcher).await;
    let mut kept = Vec::new();
    for writes in [1, BUSY_WRITES + 1, 1, 1] {
        let mut count = 0;
        for _ in 0..writes {
            io.write_all(b"x").await.unwrap();
            count += io.socket.lock().unsent.len();
            yield_now().await;
        }
        kept.push(count);
        batcher.end_round();
    }
    assert_eq!(kept, [0, 2, 1, 0]);
}

#[tokio::test]
async fn a_full_batch_is_sent_while_the_thread_is_still_busy() {
    let batcher = busy();
    let mut pairs = Vec::new();
    for _ in 0..BATCH_MAX {
        pairs.push(pair(&batcher).await);
    }
    for (io, _) in &mut pairs {
        io.write_all(b"x").now_or_never().unwrap().unwrap();
    }
    for (_open, peer) in pairs {
        let mut peer = peer.into_std().unwrap();
        peer.set_nonblocking(false).unwrap();
        peer.set_read_timeout(Some(CEILING)).unwrap();
        peer.read_exact(&mut [0]).unwrap();
    }
}

#[tokio::test]
async fn a_slow_peer_gets_the_last_bytes_without_further_writes() {
    let (mut io, mut peer) = pair(&busy()).await;
    let all = fill(&mut io).await;
    let mut read = vec![0; all.len()];
    let done = timeout(CEILING, peer.read_exact(&mut read)).await;
    done.unwrap().unwrap();
    assert!(read == all);
}

#[tokio::test]
async fn writes_and_shutdown_wait_for_a_slow_peer() {
    for more in [0, BUFFER_MAX] {
        let (mut io, peer) = pair(&busy()).await;
        let mut all = fill(&mut io).await;
        all.extend(vec![1; more]);
        // A separate task, so that only the connection can wake it.
        let writer = tokio::spawn(async move {
            io.write_all(&vec![1; more]).await?;
            io.shutdown().await
        });
        yield_now().await;
        assert!(read_all(peer).await == all);
        writer.await.unwrap().unwrap();
    }
}

#[tokio::test]
async fn a_peer_that_stops_reading_does_not_keep_a_dropped_connection_open() {
    let (mut io, _peer) = pair(&busy()).await;
    fill(&mut io).await;
    let socket = Arc::downgrade(&io.socket);
    drop(io);
    yield_now().await;
    assert_eq!(socket.strong_count(), 0);
}

#[tokio::test]
async fn a_failed_write_stops_both_directions_and_is_reported_as_unsent() {
    let (mut io, _peer) = pair(&busy()).await;
    io.shutdown().await.unwrap();
    io.write_all(b"lost").await.unwrap();
    let read = timeout(CEILING, io.read(&mut [0])).await;
    assert_eq!(read.unwrap().unwrap(), 0);
    assert!(io.write_all(b"x").await.is_err());
    assert_eq!(io.discard_unsent(), 4);
}
