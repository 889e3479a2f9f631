#!/bin/sh
# Like atmoz/sftp, takes USER:PASSWORD:UID:GID:DIRECTORY.
set -eu
echo "$1" | while IFS=: read -r user password uid gid directory; do
    id "$user" || echo "$user:$(openssl passwd -6 "$password"):$uid:$gid::/home/$user:/bin/sh" >>/etc/passwd
    install -d -o "$user" "/home/$user/$directory"
done
[ -f /etc/ssh/ssh_host_ed25519_key ] || ssh-keygen -q -t ed25519 -N '' -f /etc/ssh/ssh_host_ed25519_key
exec /usr/sbin/sshd -D -e
