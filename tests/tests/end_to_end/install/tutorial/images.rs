//! Builds stand-ins for the tutorial's images, which cannot be pulled without the internet.

use weft_tests::{DebianImage, Docker, postgres_dirs};

/// The image that the tutorial deploys first, and the one that it updates to.
const POSTGRES: [&str; 2] = ["postgres:17.5-bookworm", "postgres:17.6-bookworm"];
const MINIFLUX: [&str; 2] = ["miniflux/miniflux:2.3.2", "miniflux/miniflux:2.3.3"];

/// The machine that the tutorial pins the database to. Its image is slow to import, so only this one gets it.
const DATABASE_MACHINE: &str = "n2";

const USERS: &str =
    "root:x:0:0::/:/bin/sh\npostgres:x:70:70::/:/bin/sh\nnobody:x:65534:65534::/:/bin/sh\n";

const NGINX: &str =
    "#!/bin/sh\ntrap exit TERM\n/bin/busybox httpd -f -h /usr/share/nginx/html &\nwait\n";

/// Imports the image that the laptop builds on.
pub(super) fn import_base(docker: &Docker) -> anyhow::Result<()> {
    let nginx = DebianImage {
        programs: &["/bin/sh", "/bin/busybox"],
        dirs: &[],
        files: &[("nginx", NGINX)],
        changes: &[r#"CMD ["/nginx"]"#],
    };
    docker.import_debian("nginx:1.27-alpine", &nginx)?;
    Ok(())
}

/// Imports the images that a machine needs into its engine.
pub(super) fn import(docker: &Docker, machine: &str) -> anyhow::Result<()> {
    let (postgres, shared) = postgres_dirs()?;
    let bin = postgres.join("bin").display().to_string();
    let path = format!("ENV PATH=/usr/bin:/bin:{bin}");
    let [server, initdb, psql, pg_dump, pg_isready] =
        ["postgres", "initdb", "psql", "pg_dump", "pg_isready"].map(|name| format!("{bin}/{name}"));
    let [libs, shared] = [postgres.join("lib"), shared].map(|dir| dir.display().to_string());
    let (sh, busybox) = ("/bin/sh", "/bin/busybox");

    let database = DebianImage {
        programs: &[sh, busybox, "/usr/bin/setpriv", &server, &initdb, &pg_dump, &pg_isready],
        dirs: &[&libs, &shared, "/usr/share/zoneinfo"],
        files: &[("start", include_str!("postgres.sh")), ("etc/passwd", USERS)],
        changes: &[
            &path,
            "ENV PGDATA=/var/lib/postgresql/data",
            "VOLUME /var/lib/postgresql/data",
            r#"CMD ["/start"]"#,
        ],
    };
    let application = DebianImage {
        programs: &[sh, busybox, &psql],
        dirs: &[],
        files: &[("miniflux", include_str!("miniflux.sh")), ("etc/passwd", USERS)],
        changes: &[&path, "USER 65534", r#"CMD ["/miniflux"]"#],
    };
    let mut images = vec![(MINIFLUX, application)];
    if machine == DATABASE_MACHINE {
        images.push((POSTGRES, database));
    }
    for ([first, second], image) in images {
        // The name is also used for a temporary file, so it cannot have a slash.
        let name = first.replace('/', "-");
        docker.import_debian(&name, &image)?;
        docker.run(&["tag", &name, first])?;
        docker.run(&["tag", &name, second])?;
    }
    Ok(())
}
