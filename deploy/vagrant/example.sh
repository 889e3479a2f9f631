#!/bin/sh
# Deploys the stack "hello", unless it exists. Runs on a manager. The image comes from Debian's BusyBox, so that no
# registry is needed.
set -eu

! weft service inspect hello_web >/dev/null 2>&1 || exit 0
mkdir -p /srv/hello
cd /srv/hello
if dpkg-query --status busybox-static >/dev/null 2>&1; then
    cp /bin/busybox busybox
elif [ ! -e busybox ]; then
    fetch() { apt-get download -qq busybox-static 2>/dev/null; }
    fetch || { apt-get update -qq && fetch; }
    dpkg-deb --extract busybox-static_*.deb package
    cp "$(find package -path '*bin/busybox')" busybox
    rm -r package busybox-static_*.deb
fi
cat >Dockerfile <<'END'
FROM scratch
COPY busybox /bin/busybox
CMD ["/bin/busybox", "sh", "-c", "echo Hello from $(busybox hostname) >index.html && exec busybox httpd -f"]
WORKDIR /www
END
cat >compose.yaml <<'END'
services:
  web:
    build: .
    hostname: "{{.Node.Hostname}}"
    init: true
    ports: ["8080:80"]
    deploy: {mode: global}
END
weft stack deploy hello
