#!/bin/sh
# Takes the variables of fauria/vsftpd.
set -eu
home=/home/vsftpd/$FTP_USER
id "$FTP_USER" || echo "$FTP_USER:$(openssl passwd -6 "$FTP_PASS"):1000:100::$home:/bin/sh" >>/etc/passwd
install -d -o "$FTP_USER" "$home"
# vsftpd crashes as process 1.
trap exit TERM
vsftpd /etc/vsftpd.conf "-opasv_min_port=$PASV_MIN_PORT" "-opasv_max_port=$PASV_MAX_PORT" &
wait $!
