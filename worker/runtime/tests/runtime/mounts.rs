use crate::support::*;
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use weft_proto::object::Data;
use weft_runtime::{Bind, ExitReason, LaunchOptions, Origin, TaskFile, TaskLaunch, Tmpfs, Ulimit};

fn host_dir(source: &Path, target: &str, create: bool) -> Bind {
    Bind {
        source: source.to_owned(),
        target: target.into(),
        read_only: false,
        origin: Origin::Host { create, follow: false },
    }
}

fn with_mounts(launch: TaskLaunch, mounts: Vec<Bind>) -> TaskLaunch {
    TaskLaunch { mounts, ..launch }
}

fn with_options(launch: TaskLaunch, options: LaunchOptions) -> TaskLaunch {
    TaskLaunch { options, ..launch }
}

#[tokio::test]
async fn a_missing_directory_is_named_and_a_task_starts_once_it_is_there() {
    let bench = Bench::new();
    let runtime = bench.open().await;
    let home = tempfile::tempdir_in("/var/tmp").unwrap();
    let data = home.path().join("data");
    let write = "echo kept > /data/file";
    let try_it = |create| with_mounts(bench.shell(write), vec![host_dir(&data, "/data", create)]);
    let (exit, _) = run(&runtime, try_it(false)).await;
    let ExitReason::NotStarted(why) = &exit.reason else {
        panic!("{exit:?}");
    };
    assert!(why.contains(&format!("{} does not exist on this node", data.display())), "{why}");
    let (exit, output) = run(&runtime, try_it(true)).await;
    assert!(exit.is_success(), "{output}");
    assert_eq!(fs::read_to_string(data.join("file")).unwrap(), "kept\n");
    let (exit, output) = run(&runtime, try_it(false)).await;
    assert!(exit.is_success(), "{output}");
}

#[tokio::test]
async fn the_daemons_own_files_cannot_be_mounted_by_users() {
    let bench = Bench::new();
    let runtime = bench.open().await;
    let below = bench.state.path().join("raft");
    fs::create_dir(&below).unwrap();
    for (source, create) in [(&below, false), (&below.join("new"), true)] {
        let launch = bench.launch(&["true"]);
        let mounts = vec![host_dir(source, "/data", create)];
        let (exit, _) = run(&runtime, with_mounts(launch, mounts)).await;
        let ExitReason::NotStarted(why) = &exit.reason else {
            panic!("{exit:?}");
        };
        assert!(why.contains("is hidden from tasks"), "{why}");
    }
    assert!(!below.join("new").exists());
}

#[tokio::test]
async fn a_read_only_directory_stays_so_in_the_mounts_below_it() {
    let bench = Bench::new();
    let runtime = bench.open().await;
    // /proc and /dev are file systems of their own below the host's root.
    let mut root = host_dir(Path::new("/"), "/host", false);
    root.read_only = true;
    let look = "test -e /host/proc/1/stat || exit 1; touch /host/dev/shm/x 2>/dev/null && exit 2; \
                touch /host/var/tmp/x 2>/dev/null && exit 3; ls -A $STATE | wc -l";
    let mut launch = with_mounts(bench.shell(look), vec![root]);
    let state = format!("/host{}", bench.state.path().display());
    launch.env = env(&[("STATE", &state)]);
    let (exit, output) = run(&runtime, launch).await;
    assert_eq!(exit.reason, ExitReason::Code(0), "{output}");
    assert_eq!(output, "0\n");
}

#[tokio::test]
async fn a_volume_is_populated_from_its_target_and_outlives_its_tasks() {
    let bench = Bench::new();
    let runtime = bench.open().await;
    let volume = |name: &str, target: &str, copy| Bind {
        source: bench.state.path().join("volumes").join(name).join("data"),
        target: target.into(),
        read_only: false,
        origin: Origin::Volume { copy, subpath: "".into() },
    };
    let as_user = |script: &str, mounts| TaskLaunch {
        user: Some("www-data".to_owned()),
        mounts,
        ..bench.shell(script)
    };
    // The target does not exist, so the task's user owns the volume.
    let mounts = || vec![volume("own", "/data", true)];
    let (exit, output) = run(&runtime, as_user("echo kept > /data/file", mounts())).await;
    assert!(exit.is_success(), "{output}");
    let (_, output) = run(&runtime, as_user("cat /data/file", mounts())).await;
    assert_eq!(output, "kept\n");
    let data = bench.state.path().join("volumes/own/data");
    assert_eq!(data.metadata().unwrap().uid(), 33);

    // The target exists, so the volume is populated from it once, preserving owners.
    let script = "ls /etc/passwd /etc/ssl && rm /etc/passwd";
    let mounts = vec![volume("etc", "/etc", true)];
    let (exit, output) = run(&runtime, with_mounts(bench.shell(script), mounts.clone())).await;
    assert!(exit.is_success(), "{output}");
    let (exit, _) = run(&runtime, with_mounts(bench.shell(script), mounts)).await;
    assert!(!exit.is_success(), "it stays deleted");
    assert!(Path::new("/etc/passwd").exists());

    let mounts = vec![volume("empty", "/usr/share", false)];
    let launch = with_mounts(bench.shell("ls -A /usr/share | wc -l"), mounts);
    assert_eq!(run(&runtime, launch).await.1, "0\n");
}

#[tokio::test]
async fn a_task_can_run_as_a_user_from_its_own_passwd_file() {
    let bench = Bench::new();
    let runtime = bench.open().await;
    let home = tempfile::tempdir_in("/var/tmp").unwrap();
    let passwd = "planner:x:4711:4712::/srv/planner:/bin/sh\n";
    let path = home.path().join("passwd");
    fs::write(&path, passwd).unwrap();
    let launch = || TaskLaunch {
        user: Some("planner".to_owned()),
        ..bench.shell("id -u; id -g; echo $HOME; touch /run/pid && stat -c %u /run/pid")
    };
    let mounted = with_mounts(launch(), vec![host_dir(&path, "/etc/passwd", false)]);
    let config = TaskFile {
        target: "/etc/passwd".into(),
        uid: 0,
        gid: 0,
        mode: 0o444,
        data: Data::new(passwd.as_bytes().to_vec()),
    };
    let given = TaskLaunch { files: vec![config], ..launch() };
    for launch in [mounted, given] {
        let (exit, output) = run(&runtime, launch).await;
        assert_eq!(output, "4711\n4712\n/srv/planner\n4711\n", "{exit:?}");
    }
    let (exit, _) = run(&runtime, launch()).await;
    let ExitReason::NotStarted(why) = &exit.reason else {
        panic!("{exit:?}");
    };
    assert!(why.contains("\"planner\" is not in the task's"), "{why}");
}

#[tokio::test]
async fn a_tmpfs_has_its_size_and_mode_also_inside_another_mount() {
    let bench = Bench::new();
    let runtime = bench.open().await;
    let home = tempfile::tempdir_in("/var/tmp").unwrap();
    let tmpfs = |target: &str| Tmpfs {
        target: target.into(),
        size_bytes: Some(1 << 20),
        mode: 0o700,
        read_only: false,
    };
    let options = LaunchOptions { tmpfs: vec![tmpfs("/data/cache")], ..LaunchOptions::default() };
    let script = "stat -c '%a %T' -f /data/cache; stat -c %a /data/cache; \
                  head -c 2M /dev/zero > /data/cache/x || echo full";
    let launch = with_mounts(bench.shell(script), vec![host_dir(home.path(), "/data", false)]);
    let (_, output) = run(&runtime, with_options(launch, options)).await;
    assert!(output.contains("tmpfs\n700\n") && output.contains("full\n"), "{output}");
    assert_eq!(fs::read_dir(home.path().join("cache")).unwrap().count(), 0);
}

#[tokio::test]
async fn a_read_only_root_leaves_only_mounts_and_memory_writable() {
    let bench = Bench::new();
    let runtime = bench.open().await;
    let home = tempfile::tempdir_in("/var/tmp").unwrap();
    let options = LaunchOptions { read_only: true, ..LaunchOptions::default() };
    let script = "for d in / /etc /usr /var/lib /root /tmp /run /dev/shm /data; do \
                  touch $d/x 2>/dev/null && echo $d; done";
    let launch = with_mounts(bench.shell(script), vec![host_dir(home.path(), "/data", false)]);
    let (_, output) = run(&runtime, with_options(launch, options)).await;
    assert_eq!(output, "/tmp\n/run\n/dev/shm\n/data\n");
}

#[tokio::test]
async fn a_disk_of_its_own_has_its_size_and_is_not_memory() {
    let bench = Bench::new();
    let runtime = bench.open().await;
    let options = LaunchOptions { disk_bytes: Some(3 << 30), ..LaunchOptions::default() };
    let script = "df -B1M --output=size /var/lib /tmp | tail -n2; \
                  head -c 100M /dev/zero > /var/lib/big && head -c 100M /dev/zero > /tmp/big";
    let mut launch = with_options(bench.shell(script), options);
    launch.limits.memory_bytes = Some(64 << 20);
    let task = launch.id;
    let (exit, output) = run(&runtime, launch).await;
    assert!(exit.is_success(), "{exit:?} {output}");
    let sizes: Vec<u64> = output.lines().map(|line| line.trim().parse().unwrap()).collect();
    assert!(
        sizes.len() == 2 && sizes.iter().all(|size| (2_800..3_100).contains(size)),
        "{sizes:?}"
    );
    weft_runtime::Runtime::remove(&runtime, task).await.unwrap();
    assert!(!bench.tasks_dir().join(task.as_str()).exists());
}

#[tokio::test]
async fn groups_capabilities_limits_and_sysctls_are_applied() {
    let bench = Bench::new();
    let runtime = bench.open().await;
    let netns = NetNs::new();
    let words = |words: &[&str]| words.iter().map(|&word| word.to_owned()).collect();
    let limit = |soft, hard| Ulimit { soft: Some(soft), hard: Some(hard) };
    let options = LaunchOptions {
        groups: words(&["adm", "4242"]),
        cap_add: words(&["NET_ADMIN"]),
        cap_drop: words(&["ALL"]),
        ulimits: [("nofile".to_owned(), limit(1000, 2000))].into(),
        sysctls: env(&[("net.core.somaxconn", "77"), ("kernel.shmmni", "88")]),
        shm_bytes: Some(128 << 20),
        oom_score_adj: 321,
        ..LaunchOptions::default()
    };
    let script = "id -G; grep -E 'CapBnd|CapEff' /proc/self/status; ulimit -Sn; ulimit -Hn; \
                  cat /proc/sys/net/core/somaxconn /proc/sys/kernel/shmmni /proc/self/oom_score_adj; \
                  df -B1M --output=size /dev/shm | tail -n1 | tr -d ' '";
    let launch = TaskLaunch {
        user: Some("www-data".to_owned()),
        netns: Some(netns.path()),
        ..with_options(bench.shell(script), options)
    };
    let (_, output) = run(&runtime, launch).await;
    assert_eq!(
        output,
        "33 4 4242\nCapEff:\t0000000000001000\nCapBnd:\t0000000000001000\n\
         1000\n2000\n77\n88\n321\n128\n"
    );
}

#[tokio::test]
async fn a_task_has_its_own_limit_of_open_files_whatever_the_daemons_is() {
    // Only the soft limit can be raised again, and in a container root may be unable to raise the
    // hard one.
    let (_, hard) = getrlimit(Resource::RLIMIT_NOFILE).unwrap();
    let hard =
        setrlimit(Resource::RLIMIT_NOFILE, 1024, 524_288).map_or(hard.min(524_288), |()| 524_288);
    setrlimit(Resource::RLIMIT_NOFILE, 1024, hard).unwrap();
    let bench = Bench::new();
    let runtime = bench.open().await;
    let output = script(&bench, &runtime, "ulimit -Sn; ulimit -Hn").await;
    assert_eq!(output, format!("{}\n{hard}\n", hard.min(65_536)));
}

#[tokio::test]
async fn a_program_finds_the_directories_below_run_that_its_package_expects() {
    let bench = Bench::new();
    let runtime = bench.open().await;
    let launch = TaskLaunch {
        user: Some("redis".to_owned()),
        ..bench
            .shell("stat -c '%A %U %G' /run/lock /run/redis; touch /run/own.pid && echo writable")
    };
    let (_, output) = run(&runtime, launch).await;
    let expected = "drwxrwxrwt root root\ndrwxr-sr-x redis redis\nwritable\n";
    assert_eq!(output, expected);
}
