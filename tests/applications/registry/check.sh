#!/bin/sh
copy() {
    skopeo --insecure-policy --command-timeout 5s copy --src-tls-verify=false --dest-tls-verify=false "$@"
}

case $1 in
write)
    head -c 100000 /dev/urandom >noise
    tar -cf layer.tar noise
    copy tarball:layer.tar "docker://$HOST:5001/notes:$KEY"
    ;;
read) copy "docker://$HOST:5001/notes:$KEY" dir:pulled ;;
esac
