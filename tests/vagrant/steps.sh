#!/bin/sh
# Tries the cluster of `make up` as its user would, on the computer that run.sh provides: steps.sh [STEP...].
# The step `shell` opens one there.
set -eu

# shellcheck source=deploy/cache.sh
. deploy/cache.sh
state=deploy/vagrant/.vagrant
# A worker, unless there is none.
last=n$((3 + WORKERS)) address=192.168.56.$((13 + WORKERS))

weft() {
    $state/weft --context vagrant "$@"
}

# on MACHINE SCRIPT
on() {
    echo "$2" | ssh -F $state/ssh_config "$1" sudo sh -eu
}

serves() {
    curl -fsS --max-time 5 --retry 20 --retry-delay 1 --retry-all-errors "http://$address:8080/" | grep -q Hello ||
        fail "$last does not serve the stack $*"
}

# The processes of all tasks on the last machine.
tasks() {
    on "$last" "pgrep -f '^(busybox httpd|/usr/bin/python3 -c)' | sort"
}

# refuses MESSAGE VARIABLE...: `make up` says this, and has not begun to build.
refuses() {
    message=$1
    shift
    ! make up "$@" >log 2>&1 || fail "make up $* was accepted"
    { grep -q "$message" log && ! grep -q 'build-static' log; } || fail "$(cat log)"
}

# Installs what `make up` asks for, by the command that it prints.
install_requirements() {
    refuses 'some programs are missing'
    cure=$(grep 'apt-get install' log)
    say "running $cure"
    yes | sh -c "$cure" >log 2>&1 || fail "$(cat log)"
}

step_up() {
    refuses 'MEMORY.* must be a number' MEMORY=lots
    refuses 'there is no file' BOX=missing.box
    command -v ansible-playbook >/dev/null || install_requirements
    refuses 'cannot get the box' BOX=http://localhost:1/debian.box
    make up
}

# The program of `make install` sets up a machine with older libraries than this computer's.
step_install() {
    make install >log 2>&1 || fail "$(cat log)"
    ! grep Compiling log || fail "make install has not used the build of make up"
    weft node drain --wait "$last"
    on "$last" 'weft cluster leave && dpkg --purge weft'
    install -D -m 600 $state/ssh_config ~/.ssh/config
    command weft --context vagrant node add "$last"
    serves "after weft node add"
}

step_again() {
    before=$(tasks; on "$last" 'systemctl show -P MainPID weft')
    make up >log 2>&1 || fail "$(cat log)"
    [ "$(grep -c 'changed=0 ' log)" = $((3 + WORKERS)) ] || fail "a second run has changed something: $(cat log)"
    [ "$(tasks; on "$last" 'systemctl show -P MainPID weft')" = "$before" ] || fail "it has restarted something"
}

# Starts a task without an image that holds connections, unless it runs.
start_holder() {
    weft service inspect hold >/dev/null 2>&1 ||
        weft service create --name hold --constraint "node.hostname==$last" -p 9001:9000 -p 9002:9000 -p 9003:9000 \
            -- /usr/bin/python3 -c "$(cat tests/vagrant/hold.py)" listen 9000
}

# What a server goes through between two reboots.
step_maintenance() {
    start_holder
    before=$(tasks)
    [ "$(echo "$before" | wc -l)" -ge 2 ] || fail "$last does not run both tasks: $before"
    on "$last" 'apt-get install -qq -y --no-install-recommends needrestart' >log 2>&1 || fail "$(cat log)"
    while read -r event; do
        say "$event"
        on "$last" "$event" >log 2>&1 || fail "$(cat log)"
        serves "after that"
        [ "$(tasks)" = "$before" ] || fail "that has cost a task"
    done <<'EVENTS'
cp /usr/bin/sleep /usr/bin/sleep.new; mv /usr/bin/sleep.new /usr/bin/sleep; needrestart -r a
{ echo net.ipv4.ip_forward=0; echo net.netfilter.nf_conntrack_max=8192; } >/etc/sysctl.d/99-test.conf; sysctl --system
systemctl try-restart systemd-networkd
systemctl restart nftables
systemctl restart systemd-journald
systemctl restart docker
EVENTS
    # dpkg words this differently from 1.22.7 on.
    on "$last" "python3 -c \"import fcntl, time; f = open('/var/lib/dpkg/lock-frontend', 'w')
fcntl.lockf(f, fcntl.LOCK_EX); print(flush=True); time.sleep(60)\" | { read -r _; dpkg --configure -a 2>&1 || true; }" >log
    grep -Eq "$(sed -n "s/.*grep -Eq '\(.*Could not get lock\)'.*/\1/p" deploy/install.sh)" log ||
        fail "install.sh would not wait for this lock: $(cat log)"
}

step_connections() {
    start_holder
    setsid python3 tests/vagrant/hold.py connect "$address" 50000 9001 9002 9003 >held &
    client=$!
    until grep -qs holding held; do
        kill -0 $client || fail "$last does not take 50,000 connections"
        sleep 2
    done
    tracked=$(on "$last" 'cat /proc/sys/net/netfilter/nf_conntrack_count')
    [ "$tracked" -ge 50000 ] || fail "only $tracked connections are tracked"
    serves "beside them"
    say "$last tracks $tracked connections, answers SSH, and has $(on "$last" 'grep MemAvailable /proc/meminfo')"
    env kill -- -$client
    # An emulated machine needs a while to close them all.
    serves "after they were closed"
    weft service rm hold
}

step_cuts() {
    make soak TRIAL=power-cuts CHAOS=./chaos
}

step_down() {
    cp $state/weft ~/client
    make down
    contexts=$(~/client context ls --format '{{.name}}')
    left=$(virsh -q -c qemu:///system list --all; echo "$contexts" | grep vagrant || true)
    { [ -z "$left" ] && [ ! -e $state ]; } || fail "something is left: $left"
}

step_shell() {
    bash || true
}

until virsh -c qemu:///system list >/dev/null 2>&1; do sleep 1; done
if [ $# = 0 ]; then
    set -- up again maintenance connections cuts
    [ -n "$PACKAGE" ] || [ "$WORKERS" = 0 ] || set -- "$@" install
    set -- "$@" down
fi
for step in "$@"; do
    say "step $step"
    begun=$(date +%s)
    "step_$step"
    say "step $step has passed, in $(($(date +%s) - begun)) s"
done
