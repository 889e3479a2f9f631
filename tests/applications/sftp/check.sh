#!/bin/sh
copy() {
    SSH_ASKPASS=./password.sh SSH_ASKPASS_REQUIRE=force \
        scp -P 2222 -o StrictHostKeyChecking=no -o ConnectTimeout=5 -o KexAlgorithms=curve25519-sha256 "$@"
}

case $1 in
write)
    echo "$KEY" >note
    copy note "user@$HOST:upload/$KEY"
    ;;
read)
    copy "user@$HOST:upload/$KEY" note
    grep -x "$KEY" note
    ;;
esac
