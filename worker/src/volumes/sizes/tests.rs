use super::*;
use std::fs;
use std::path::Path;
use weft_proto::time::SystemClock;

fn volume(name: &str) -> Subject {
    Subject::Source(DataSource::Volume(name.to_owned()))
}

fn at(path: &Path, data: u64) -> Result<Location, &'static str> {
    Ok(Location { path: path.to_owned(), data: Some(DataId(data)) })
}

async fn round(meter: &mut Meter, subjects: &Subjects) -> wire::NodeVolumeSizes {
    let clock: Arc<dyn Clock> = Arc::new(SystemClock);
    meter.round(subjects, &clock).await;
    report::report(subjects, &meter.known)
}

#[test]
fn walks_take_a_hundredth_of_the_time_however_many_volumes_are_large() {
    for (large, small) in [(1, 0), (1, 1000), (50, 1000), (0, 4000)] {
        let mut walks = vec![Duration::from_secs(5); large];
        walks.extend(vec![Duration::from_millis(1); small]);
        let weights = walks.iter().copied().map(weight).sum::<f64>();
        let shares = walks.iter().map(|took| took.div_duration_f64(pause(*took, weights)));
        assert!(shares.sum::<f64>() < 0.0101, "{large} large, {small} small");
    }
    let (large, small) = (Duration::from_secs(5), Duration::from_millis(1));
    assert_eq!(pause(small, weight(large) + weight(small)), STEP);
}

#[tokio::test(start_paused = true)]
async fn a_size_is_kept_for_its_pause_and_through_an_outage_but_not_for_other_data() {
    let (dir, mut meter) = (tempfile::tempdir().unwrap(), Meter::default());
    let db = |location| Subjects::from([(volume("db"), location)]);
    let first = round(&mut meter, &db(at(dir.path(), 1))).await.copies.remove(0);
    assert!(first.bytes.is_some() && first.problem.is_empty(), "{first:?}");
    fs::write(dir.path().join("rows"), vec![1; 100_000]).unwrap();
    assert_eq!(round(&mut meter, &db(at(dir.path(), 1))).await.copies[0], first);

    tokio::time::advance(Duration::from_secs(3600)).await;
    let away = round(&mut meter, &db(Err("away"))).await.copies.remove(0);
    assert_eq!(away, wire::CopySize { problem: "away".to_owned(), ..first.clone() });
    assert!(round(&mut meter, &db(at(dir.path(), 1))).await.copies[0].bytes > first.bytes);

    let other = round(&mut meter, &db(at(&dir.path().join("gone"), 2))).await.copies.remove(0);
    assert!(other.bytes.is_none() && !other.problem.is_empty(), "{other:?}");
}

#[tokio::test(start_paused = true)]
async fn a_disk_counts_nested_directories_once_and_spare_copies_apart() {
    let dir = tempfile::tempdir().unwrap();
    let [outer, inner, spare] = ["a", "a/b", "spare"].map(|name| dir.path().join(name));
    for dir in [&outer, &inner, &spare] {
        fs::create_dir(dir).unwrap();
        fs::write(dir.join("rows"), vec![1; 50_000]).unwrap();
    }
    let subjects = Subjects::from([
        (volume("inner"), at(&inner, 1)),
        (volume("outer"), at(&outer, 2)),
        (volume("remote"), Err("away")),
        (Subject::Spare(spare.clone()), at(&spare, 3)),
    ]);
    let sizes = round(&mut Meter::default(), &subjects).await;
    let [disk] = sizes.disks.as_slice() else { panic!("{sizes:?}") };
    assert_eq!((Some(disk.volume_bytes), disk.unmeasured), (sizes.copies[1].bytes, 1));
    assert!(0 < disk.spare_bytes && disk.spare_bytes < disk.volume_bytes, "{disk:?}");
    assert_eq!(disk.volume_bytes + disk.spare_bytes + disk.other_bytes, disk.used_bytes);
}
