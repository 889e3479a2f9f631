# Starts the container engine of this machine, after installing Docker if there is none. Runs after
# packages.sh.

# Docker CE, or Docker from somewhere else, must not be replaced by the distribution's.
needs_packages() {
    case $(dpkg-query -W -f '${db:Status-Status}' docker.io 2>/dev/null) in
    '' | not-installed | config-files) ! has dockerd && ! has podman ;;
    esac
}

if has apt-get && needs_packages; then
    if [ -n "$(ls /var/lib/dpkg/updates)$(dpkg --audit 2>/dev/null)" ]; then
        echo "finishing an earlier run of dpkg"
        # This fails if a package is half unpacked, which apt repairs.
        when_unlocked dpkg --force-confdef --force-confold --configure --pending || true
        when_unlocked apt-get install -q -y --no-remove --fix-broken || true
    fi
    echo "updating the package lists"
    # One broken repository does not matter if another has Docker.
    when_unlocked apt-get update -q || true
    # Only recommended, but Docker cannot start containers without the first where the kernel has AppArmor,
    # nor pull images without the second. Since Debian 13, the command line is a package of its own.
    set -- docker.io apparmor ca-certificates
    if apt-cache depends docker.io 2>/dev/null | grep -q 'Recommends: docker-cli$'; then
        set -- "$@" docker-cli
    fi
    echo "installing Docker"
    when_unlocked apt-get install -q -y --no-remove --no-install-recommends --no-upgrade "$@" || fail
fi

if has dockerd; then
    systemctl enable --now docker.service >"${log:?}" 2>&1 || fail
else
    systemctl enable --now podman.socket >"$log" 2>&1 || fail
fi
