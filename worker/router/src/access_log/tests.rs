use super::*;
use crate::tls::fixture::now;
use std::net::Ipv4Addr;

fn exchange(target: &str) -> Exchange<'_> {
    Exchange {
        client: Ipv4Addr::LOCALHOST.into(),
        tls: true,
        version: "HTTP/1.1",
        method: "GET",
        host: "a.test",
        target,
        status: 200,
        sent: 5,
        duration: Duration::from_micros(12_345),
        response_time: Duration::ZERO,
        task_duration: None,
        task_id: None,
        service: Some("web"),
        task: Some("web.1"),
        request_id: "r1",
        error: "",
        logged: true,
        is_probe: false,
    }
}

fn read(path: &Path) -> Vec<serde_json::Value> {
    let text = fs::read_to_string(path).unwrap();
    text.lines().map(serde_json::from_str).collect::<Result<_, _>>().unwrap()
}

#[test]
fn every_request_is_logged_by_shutdown() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("access.log");
    let log = AccessLog::start(path.clone(), now).unwrap();
    for _ in 0..2 {
        log.lines().add(&exchange("/a?b=\"c\"\n"));
    }
    log.end();
    let lines = read(&path);
    assert_eq!(lines.len(), 2);
    assert_eq!(lines[0]["target"], "/a?b=\"c\"\n");
    assert_eq!(lines[0]["duration_ms"], 12.345);
    assert_eq!(lines[0]["scheme"], "https");
    assert_eq!(lines[0].get("error"), None);
}

#[test]
fn the_writer_has_a_lower_priority_than_requests() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("access.log");
    let write = || {
        let (batches, waiting) = mpsc::sync_channel(1);
        batches.send(None).unwrap();
        write(path, &waiting, &AtomicU64::new(0), now);
        rustix::process::getpriority_process(None).unwrap()
    };
    assert_eq!(thread::scope(|scope| scope.spawn(write).join().unwrap()), 10);
}

#[test]
fn a_full_log_is_rotated_and_the_oldest_file_deleted() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("access.log");
    let mut log = LogFile { path: path.clone(), file: None };
    for number in 0..ROTATED_FILES + 2 {
        log.append(format!("{number}\n").as_bytes()).unwrap();
        let file = OpenOptions::new().write(true).open(&path).unwrap();
        file.set_len(SIZE_MAX).unwrap();
    }
    log.append(b"last\n").unwrap();
    assert_eq!(fs::read_to_string(&path).unwrap(), "last\n");
    let older = fs::read_dir(dir.path()).unwrap().count() - 1;
    assert_eq!(older, usize::try_from(ROTATED_FILES).unwrap());
    let newest = fs::read(dir.path().join("access.log.1")).unwrap();
    assert_eq!(newest.first(), Some(&b'2'));
}

#[test]
fn a_log_that_was_moved_away_is_recreated() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("access.log");
    let mut log = LogFile { path: path.clone(), file: None };
    log.append(b"1\n").unwrap();
    fs::rename(&path, dir.path().join("moved")).unwrap();
    log.append(b"2\n").unwrap();
    assert_eq!(fs::read_to_string(&path).unwrap(), "2\n");
}

#[test]
fn dropped_lines_are_counted_and_reported() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("access.log");
    let (batches, waiting) = mpsc::sync_channel(1);
    let lost = Arc::new(AtomicU64::new(0));
    let lines = LineBuffer {
        timestamp: RefCell::default(),
        batch: RefCell::default(),
        due: Notify::new(),
        batches: batches.clone(),
        lost: Arc::clone(&lost),
        clock: now,
    };
    for _ in 0..3 {
        // The queue is full for the second and third line.
        lines.add(&exchange("/"));
        lines.flush();
    }
    assert_eq!(lost.load(Ordering::Relaxed), 2);
    drop((lines, batches));
    write(path.clone(), &waiting, &lost, now);
    let written = read(&path);
    assert_eq!(written.len(), 2);
    assert_eq!(written[1]["lost_lines"], 2);
}

#[test]
fn cached_timestamps_are_correct_within_and_across_seconds() {
    let mut timestamp = TimestampCache::default();
    for (milliseconds, text) in [
        (1_999, "1970-01-01T00:00:01.999Z"),
        (2_000, "1970-01-01T00:00:02.000Z"),
        (2_007, "1970-01-01T00:00:02.007Z"),
        (2_007, "1970-01-01T00:00:02.007Z"),
        (1_500, "1970-01-01T00:00:01.500Z"),
    ] {
        let at = SystemTime::UNIX_EPOCH + Duration::from_millis(milliseconds);
        assert_eq!(timestamp.at(at), text);
    }
}
