#!/bin/sh
blog() {
    path=$1
    shift
    curl -fsS -m 5 --connect-to "::$HOST:8080" "http://blog.test/$path" "$@"
}

case $1 in
write)
    [ "$KEY" != deploy ] || blog 'wp-admin/install.php?step=2' -m 25 -o /dev/null -d weblog_title=Blog \
        -d user_name=admin -d admin_password=example -d admin_password2=example -d admin_email=admin@blog.test
    parameters=$(printf '<param><value><string>%s</string></value></param>' '' 1 admin example "note-$KEY" 1)
    blog xmlrpc.php -d "<methodCall><methodName>blogger.newPost</methodName><params>$parameters</params></methodCall>"
    ;;
read) blog "?rest_route=/wp/v2/posts&search=note-$KEY" | grep -o "<p>note-$KEY" ;;
esac
