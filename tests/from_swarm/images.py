"""Builds stand-ins for the images of the example from this machine's programs."""

import os
import re
import shutil
import subprocess
from pathlib import Path

POSTGRES = max(Path("/usr/lib/postgresql").glob("*/bin"))
# The site waits for its database, as the page recommends.
ORDER = f"""#!/bin/sh
for _ in $(seq 300); do
    if PGCONNECT_TIMEOUT=2 {POSTGRES}/psql -qh db -U postgres \\
        -c "insert into orders values ($QUERY_STRING) on conflict do nothing" >&2; then
        printf 'Content-Type: text/plain\\r\\n\\r\\nok\\n'
        exit
    fi
    sleep 0.2
done
printf 'Status: 503\\r\\n\\r\\n'
"""
DATABASE = f"""#!/bin/sh
chown postgres /data
chmod 700 /data
if [ ! -e /data/PG_VERSION ]; then
    su -s /bin/sh postgres -c '{POSTGRES}/initdb -A trust --no-locale --no-sync /data'
    echo 'host all all all trust' >>/data/pg_hba.conf
fi
exec su -s /bin/sh postgres -c "exec {POSTGRES}/postgres -D /data -h '*' -k /tmp"
"""
# Like the servers that it stands for, it finishes its requests when it is told to stop.
SERVE = """#!/bin/sh
httpd -f -p "$1" -h /www &
trap 'kill $!; sleep 1; exit' TERM
wait
"""


def build(work: Path, traefik: Path) -> str:
    """Writes the archives to `work`, and returns the commands that import them."""
    site = {"www/index.html": "ok\n", "www/cgi-bin/order": ORDER, "bin/serve": SERVE, "bin/database": DATABASE}
    postgres = [POSTGRES / name for name in ("psql", "initdb", "postgres")]
    postgres += [POSTGRES.parent / "lib" / name for name in ("plpgsql.so", "dict_snowball.so")]
    pack(work / "shop", [*postgres, Path("/usr/share/postgresql"), Path("/usr/share/zoneinfo")], site)
    pack(work / "traefik", [traefik], {})
    pack(work / "socat", [Path("/usr/bin/socat")], {})
    return f"""
        docker import -c 'ENV PATH=/bin:{POSTGRES}' shop.tar shop:1
        docker import -c 'ENV PATH=/bin' -c 'ENTRYPOINT ["{traefik}"]' traefik.tar traefik:3
        docker import -c 'ENTRYPOINT ["/usr/bin/socat"]' socat.tar alpine/socat
    """


def pack(root: Path, paths: list[Path], files: dict[str, str]) -> None:
    """Packs BusyBox, `paths` with their libraries, and `files` into `root`.tar."""
    (root / "bin").mkdir(parents=True)
    (root / "tmp").mkdir()
    (root / "tmp").chmod(0o1777)
    shutil.copy("/bin/busybox", root / "bin")
    for applet in set(subprocess.check_output(["/bin/busybox", "--list"], text=True).split()) - {"busybox"}:
        (root / "bin" / applet).symlink_to("busybox")
    # The shell adds the loader, which `ldd` omits for a program without libraries.
    programs = ["/bin/sh", *filter(Path.is_file, paths)]
    needed = subprocess.run(["ldd", *programs], capture_output=True, text=True).stdout
    libraries = {Path(library) for library in re.findall(r"(/\S+) \(0x", needed)}
    for path in [*paths, *libraries, Path("/etc/passwd"), Path("/etc/group")]:
        target = root / os.path.normpath(path).lstrip("/")
        target.parent.mkdir(parents=True, exist_ok=True)
        if path.is_dir():
            shutil.copytree(path, target, symlinks=True)
        else:
            shutil.copy(path, target)
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)
        (root / name).chmod(0o755)
    subprocess.run(["tar", "-C", root, "-cf", f"{root}.tar", "."], check=True)
    shutil.rmtree(root)
