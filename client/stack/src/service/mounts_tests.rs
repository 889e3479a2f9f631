use super::*;
use crate::fixture::tree;
use crate::report::Report;
use crate::volumes::Volume;

fn mounts(yaml: &str) -> Result<Vec<wire::Mount>, String> {
    let report = Report::default();
    let volume = |name: &str, driver: &str| Volume {
        spec: wire::VolumeSpec {
            name: name.to_owned(),
            driver: driver.to_owned(),
            ..wire::VolumeSpec::default()
        },
        external: false,
        place: tree("").place,
    };
    let volumes = Volumes::from([
        ("data".to_owned(), volume("shop_data", "")),
        ("nfs".to_owned(), volume("shared", "nfs")),
    ]);
    let mounts = read(Field::new("volumes", &tree(yaml), &report), &volumes);
    let finished = report.finish(mounts).map_err(|error| error.to_string())?;
    Ok(finished.0)
}

#[test]
fn volumes_are_read_in_every_form() {
    for (yaml, kind, source, target, read_only) in [
        ("data:/d", Kind::Volume, "shop_data", "/d", false),
        ("data:/d/:ro", Kind::Volume, "shop_data", "/d", true),
        ("/srv/x:/d", Kind::Bind, "/srv/x", "/d", false),
        ("/srv/x:/d:ro,Z", Kind::Bind, "/srv/x", "/d", true),
        (
            "/var/run/docker.sock:/var/run/docker.sock",
            Kind::Bind,
            "/var/run/docker.sock",
            "/var/run/docker.sock",
            false,
        ),
        ("/d", Kind::Volume, "", "/d", false),
        ("{type: bind, source: /x, target: /d, read_only: true}", Kind::Bind, "/x", "/d", true),
        ("{source: data, target: /d}", Kind::Volume, "shop_data", "/d", false),
        ("{type: tmpfs, target: /d, tmpfs: {size: 64m, mode: 0700}}", Kind::Tmpfs, "", "/d", false),
    ] {
        let found = mounts(&format!("[{}]", quoted(yaml))).unwrap();
        let [mount] = found.as_slice() else { panic!("{yaml}") };
        let seen = (mount.kind(), mount.source.as_str(), mount.target.as_str(), mount.read_only);
        assert_eq!(seen, (kind, source, target, read_only), "{yaml}");
    }
    let nfs =
        mounts("[{type: volume, source: nfs, target: /d, volume: {nocopy: true, subpath: a}}]")
            .unwrap()
            .remove(0);
    assert_eq!((nfs.driver.as_str(), nfs.no_copy, nfs.subpath.as_str()), ("nfs", true, "a"));
    let bind = mounts(
        "[{type: bind, source: /x, target: /d, bind: {create_host_path: true, propagation: rshared}}]",
    ).unwrap().remove(0);
    assert_eq!((bind.create_source, bind.propagation.as_str()), (true, "rshared"));
}

fn quoted(text: &str) -> String {
    if text.starts_with('{') { text.to_owned() } else { format!("'{text}'") }
}

#[test]
fn a_tmpfs_may_have_options() {
    let report = Report::default();
    let read = |yaml: &str| read_tmpfs(Field::new("tmpfs", &tree(yaml), &report));
    assert_eq!(read("/run")[0].target, "/run");
    let both = read("[/run, '/tmp:size=64m,mode=1770']");
    assert_eq!((both[1].size_bytes, both[1].mode), (64 << 20, Some(0o1770)));
    assert_eq!(read("/run:rw,noexec,nosuid,size=1m")[0].size_bytes, 1 << 20);
    let [run] = read("['/run:exec,uid=1000,gid=7,noatime']").try_into().unwrap();
    assert_eq!((run.exec, run.uid, run.gid), (true, 1000, 7));
    report.finish(()).unwrap();
}

#[test]
fn the_same_mount_twice_is_one_mount() {
    let keys = "volumes: ['/a:/a', '/a:/a/:rw', {type: bind, source: /a, target: /a}, \
                {type: tmpfs, target: /t}]\ntmpfs: [/t, /u, /u/]";
    assert_eq!(crate::fixture::task(keys).mounts.len(), 3);
}

#[test]
fn the_volume_of_a_plugin_may_have_slashes_in_its_name() {
    let file = "services: {db: {image: a, volumes: ['d:/d']}}\nvolumes: {d: {name: pool/app/data";
    assert!(crate::fixture::stack(&format!("{file}, driver: zfs}}}}")).is_ok());
    assert!(crate::fixture::stack(&format!("{file}}}}}")).unwrap_err().contains("is a path"));
}

#[test]
fn invalid_mounts_are_rejected_with_a_fix() {
    for (yaml, text) in [
        ("[daat:/d]", "did you mean data?"),
        ("[other:/d]", "add other: to volumes"),
        ("[conf/x:/d]", "write ./conf/x for a directory"),
        ("[':/d']", "the source is empty"),
        ("[':/d:ro']", "the source is empty"),
        ("['/srv/db:']", "the target is empty"),
        ("['data::ro']", "the target is empty"),
        ("[{source: '', target: /d}]", "the source is empty"),
        ("[{type: volume, source: '', target: /d}]", "the source is empty"),
        ("[{source: data, target: /d, volume: {subpath: ''}}]", "the subpath is empty"),
        ("[data:d]", "start with /"),
        ("[data:/]", "root directory"),
        ("['C:\\data:/d']", "nodes run Linux"),
        ("['data:/d:rx']", "expected ro or rw"),
        ("[data:/d, nfs:/d]", "mounted twice"),
        ("[{type: cluster, source: a, target: /d}]", "CSI"),
        ("[{type: bind, target: /d}]", "add source"),
        ("[{type: bind, source: /x, target: /d, readonly: true}]", "did you mean read_only?"),
        ("data:/d", "expected a list"),
    ] {
        let error = mounts(yaml).unwrap_err();
        assert!(error.contains(text), "{yaml}: {error}");
    }
}
