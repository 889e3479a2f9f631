#!/bin/sh
# Like the official image, copies WordPress into an empty volume.
set -eu
if [ ! -e index.php ]; then
    # Debian links to other packages, some of which are optional.
    cp -rL /usr/share/wordpress/. . || true
    chown -R www-data .
fi
exec "$@"
