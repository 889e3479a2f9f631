//! Builds the images of the services from Debian's packages on this machine, and Patroni's from PyPI.

use anyhow::ensure;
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

/// The only Python package that comes from Debian.
const PSYCOPG: &str = "/usr/lib/python3/dist-packages/psycopg2";

/// The other programs of the image.
const PROGRAMS: &str = "/bin/sh /bin/busybox /usr/bin/setpriv /usr/bin/python3 /usr/bin/etcd \
    /usr/sbin/haproxy /usr/bin/redis-server /usr/bin/redis-cli";

pub(super) fn import_busybox(engine: &Docker) -> anyhow::Result<()> {
    engine.import(BUSYBOX, &[], &["ENV PATH=/bin"])
}

/// Returns the directory of the Python packages that the example requires.
fn fetch_patroni() -> anyhow::Result<String> {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../scripts/fetch-patroni.sh");
    let fetched = Command::new(script).output()?;
    ensure!(fetched.status.success(), "{}", String::from_utf8_lossy(&fetched.stderr));
    Ok(String::from_utf8(fetched.stdout)?.trim().to_owned())
}

pub(super) fn import_databases(engine: &Docker) -> anyhow::Result<()> {
    let (postgres, shared) = postgres_dirs()?;
    let postgres = [postgres, shared].map(|dir| dir.display().to_string());
    let python =
        fs::canonicalize("/usr/bin/python3")?.display().to_string().replace("/bin/", "/lib/");
    let patroni = fetch_patroni()?;
    let dirs = Vec::from_iter(
        postgres.iter().chain([&python, &patroni]).map(String::as_str).chain([PSYCOPG]),
    );
    // Their shared libraries are needed too.
    let binaries =
        ["(", "-name", "*.so", "-o", "-path", "*/bin/*", ")", "-not", "-name", "llvmjit*"];
    let binaries =
        String::from_utf8(Command::new("find").args(&dirs).args(binaries).output()?.stdout)?;
    let image = DebianImage {
        programs: &Vec::from_iter(PROGRAMS.split(' ').chain(binaries.lines())),
        dirs: &[&dirs[..], &["/usr/share/zoneinfo"]].concat(),
        files: &[
            ("start", ENTRYPOINT),
            ("etc/passwd", "root:x:0:0::/:/bin/sh\npostgres:x:70:70::/tmp:/bin/sh\n"),
        ],
        changes: &[
            &format!("ENV PYTHONPATH={patroni} PATH={patroni}/bin:/usr/sbin:/usr/bin:/bin"),
            r#"ENTRYPOINT ["/start"]"#,
        ],
    };
    engine.import_debian(DATABASES, &image)
}
