//! Builds the images of the services from Debian's packages on this machine.

use std::fs;
use std::process::Command;
use weft_tests::{DebianImage, Docker, postgres_dirs};

/// Has only BusyBox.
pub(super) const BUSYBOX: &str = "busybox:1";
/// Stands in for the image that `examples/patroni` builds from the same packages. It also has Redis.
pub(super) const DATABASES: &str = "patroni:3";

/// Does what `USER` and the owner of `/data` do in the real image.
const ENTRYPOINT: &str = "#!/bin/sh\nbusybox mkdir -p /tmp /data /dev/shm\nbusybox chown postgres /tmp /data\n\
    exec setpriv --reuid postgres --regid 70 --clear-groups \"$@\"\n";

/// The Python packages that Patroni imports.
const PYTHON_PACKAGES: [&str; 10] = [
    "patroni",
    "etcd",
    "dns",
    "urllib3",
    "yaml",
    "psycopg2",
    "psutil",
    "dateutil",
    "six.py",
    "pkg_resources",
];

/// The other programs of the image.
const PROGRAMS: &str = "/bin/sh /bin/busybox /usr/bin/setpriv /usr/bin/python3 /usr/bin/etcd \
    /usr/sbin/haproxy /usr/bin/redis-server /usr/bin/redis-cli";

pub(super) fn import_busybox(engine: &Docker) -> anyhow::Result<()> {
    engine.import(BUSYBOX, &[], &["ENV PATH=/bin"])
}

pub(super) fn import_databases(engine: &Docker) -> anyhow::Result<()> {
    let (postgres, shared) = postgres_dirs()?;
    let postgres = [postgres, shared].map(|dir| dir.display().to_string());
    let python =
        fs::canonicalize("/usr/bin/python3")?.display().to_string().replace("/bin/", "/lib/");
    let packages = PYTHON_PACKAGES.map(|name| format!("/usr/lib/python3/dist-packages/{name}"));
    let dirs =
        Vec::from_iter(postgres.iter().chain([&python]).chain(&packages).map(String::as_str));
    // Their shared libraries are needed too.
    let binaries =
        ["(", "-name", "*.so", "-o", "-path", "*/bin/*", ")", "-not", "-name", "llvmjit*"];
    let binaries =
        String::from_utf8(Command::new("find").args(&dirs).args(binaries).output()?.stdout)?;
    let image = DebianImage {
        programs: &Vec::from_iter(PROGRAMS.split(' ').chain(binaries.lines())),
        dirs: &[&dirs[..], &["/usr/share/zoneinfo"]].concat(),
        files: &[
            ("usr/bin/patroni", "#!/bin/sh\nexec python3 -m patroni \"$@\"\n"),
            ("start", ENTRYPOINT),
            ("etc/passwd", "root:x:0:0::/:/bin/sh\npostgres:x:70:70::/tmp:/bin/sh\n"),
        ],
        changes: &["ENV PATH=/usr/sbin:/usr/bin:/bin", r#"ENTRYPOINT ["/start"]"#],
    };
    engine.import_debian(DATABASES, &image)
}
