#!/bin/sh
# Prints the path of a conda environment with OpenTofu, its Docker provider and Ansible, which it fetches once.
set -eu

cache=${XDG_CACHE_HOME:-/var/cache}/weft/swarm-tools
# shellcheck source=deploy/cache.sh
. "$(dirname "$0")/../../deploy/cache.sh"
tools=$cache/env
# OpenTofu finds the provider here, under the name that users know.
mirror=$tools/mirror

lock_cache
[ ! -d "$mirror" ] || done_if_there "$tools"
command -v micromamba >/dev/null 2>&1 || fail "OpenTofu and Ansible come from conda-forge, which needs micromamba"
say "fetching OpenTofu and Ansible (once)"
# An environment cannot be moved, so the mirror, which comes last, marks it as complete.
rm -rf "$tools"
micromamba create -q -y -p "$tools" --override-channels -c conda-forge \
    opentofu=1 terraform-provider-docker=4 ansible=13 docker-py </dev/null >&2 || fail "cannot install them from conda-forge"
# A mirror's directories start with the name of the default registry, which OpenTofu itself tells.
mkdir "$tools/probe"
echo 'provider "docker" {}' >"$tools/probe/main.tf"
registry=$(cd "$tools/probe" && "$tools/bin/tofu" providers 2>/dev/null | sed -n 's|.*provider\[\([^/]*\)/.*|\1|p')
mkdir -p "$mirror.new/$registry/kreuzwerker"
cp -r "$tools"/plugins/*/*/docker "$mirror.new/$registry/kreuzwerker"
mv "$mirror.new" "$mirror"
echo "$tools"
