#!/bin/sh
# Runs a command in the files of an image, on the caller's network. This takes a fraction of the time of `docker run`.
# Usage: run-in-image.sh LAYER:LAYER... FOLDER COMMAND..., with the top layer first. The command starts in a copy of
# FOLDER. What it changes is discarded, or copied to the directory KEEP_CHANGES.
set -eu

# The namespaces end with the command, and take its mounts and background processes along.
[ $$ = 1 ] || exec unshare --mount --pid --kill-child "$0" "$@"

layers=$1 folder=$2 scratch=/dev/shm
shift 2
mount -t tmpfs scratch $scratch
mkdir $scratch/changes $scratch/work $scratch/root
cp -r "$folder" $scratch/changes/mnt
mount -t overlay -o "lowerdir=$layers,upperdir=$scratch/changes,workdir=$scratch/work" image $scratch/root
mount --bind /dev $scratch/root/dev
unshare --root $scratch/root --wd /mnt --mount-proc /usr/bin/env -i HOME=/root LANG=C.UTF-8 \
    PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin "$@"
if [ -n "${KEEP_CHANGES:-}" ]; then
    rm -r $scratch/changes/mnt
    cp -a $scratch/changes/. "$KEEP_CHANGES"
fi
