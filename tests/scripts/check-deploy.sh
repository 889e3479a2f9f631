#!/bin/sh
# Checks the files for Ansible, cloud-init and Vagrant with the tools' own checkers, and installs those that
# are missing. Nothing else needs them, so install-deps.sh leaves them out. Called by `make check-deploy`.
set -eu

cd "$(dirname "$0")/../../deploy"
cache=${XDG_CACHE_HOME:-/var/cache}/weft/check-deploy
. ./cache.sh

# shellcheck disable=SC2046 # one word per package
install_packages $(missing_packages <<'PROGRAMS'
ansible-playbook ansible-core
ansible-lint ansible-lint
vagrant vagrant
PROGRAMS
)

# If installed, cloud-init would configure this machine at its next boot, so the package is only unpacked.
cloud_init=$cache/cloud-init
if [ ! -e "$cloud_init" ]; then
    install_packages python3-yaml python3-jsonschema python3-jinja2 python3-configobj python3-jsonpatch \
        python3-oauthlib python3-netifaces python3-serial python3-requests
    lock_cache
    make_work_dir
    (cd "$work" && apt-get download -q cloud-init </dev/null >&2) || fail "cannot download Debian's package cloud-init"
    dpkg-deb -x "$work"/cloud-init_*.deb "$work/files"
    mv "$work/files" "$cloud_init"
fi

say "cloud-init"
for file in cloud-init/*.yaml; do
    PYTHONPATH=$cloud_init/usr/lib/python3/dist-packages \
        /usr/bin/python3 -m cloudinit.cmd.main schema --config-file "$file"
done

say "Ansible"
for playbook in cluster upgrade remove; do
    ansible-playbook --syntax-check -i ansible/inventory.example.yml -e weft_node=n5 "ansible/$playbook.yml"
done
(cd ansible && ansible-lint --offline)

say "Vagrant"
(cd vagrant && vagrant validate --ignore-provider)
