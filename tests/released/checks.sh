# Checks on a manager that was started from the backup or from the stored state directory.
# Each line runs in its own shell and must succeed; "eventually" repeats a line until it does.

# Docker starts without the image, and the registry requires a password. So these tasks only run if the
# stored login works.
eventually test "$(weft exec site -- cat /www/index.html)" = 'released image'
test "$(weft exec site -- cat /run/secrets/password)" = 'released secret'
eventually test "$(weft exec shop_db -- cat /run/secrets/token)" = 'released token'
eventually test "$(curl -sS --max-time 2 http://$NODE:8080/banner)" = 'released banner'

# Bind mounts and tmpfs, of a container and of a process task.
weft exec site -- cat /proc/mounts | grep ' /bin/busybox [^ ]* ro,'
weft exec site -- cat /proc/mounts | grep ' /cache tmpfs .*size=1024k'
eventually weft exec notes -- cat /node-etc/passwd | cmp - /etc/passwd
weft exec notes -- cat /proc/mounts | grep ' /node-etc [^ ]* ro,'
weft exec notes -- cat /proc/mounts | grep ' /cache tmpfs .*size=1024k'

# HTTPS with the stored certificates. No ACME server is running, so none can be issued again.
eventually curl -sS --fail --max-time 2 -i --connect-to ::$NODE: --cacert "$RELEASE/site.crt" \
    https://site.example.com/ >response
grep 'released image' response && grep -i '^x-release: stored' response
curl -sS -i --connect-to ::$NODE: http://site.example.com/ | grep '^HTTP/1.1 308'
eventually curl -sS --max-time 2 --connect-to ::$NODE: --cacert "$RELEASE/site.crt" \
    https://shop.example.com/banner | grep 'released banner'
eventually curl -sS --max-time 2 --connect-to ::$NODE: --cacert "$RELEASE/acme-root.crt" \
    https://web.example.com/ | grep 'service: web'

# Deploying the same Compose file again changes no object and replaces no task.
echo 'weft service inspect shop_front shop_db && weft network inspect shop_inner && \
    weft secret inspect shop_token && weft config inspect shop_banner && weft stack ps -q --filter desired-state=running shop' >describe-stack
sh describe-stack >before
SHOP_TOKEN='released token' weft stack deploy -c "$RELEASE/compose.yaml" shop
sh describe-stack >after
diff before after

# The stopped service has not started with the others, and starts with its two replicas.
weft service ps paused --format json >tasks && ! grep '"desired_state": "running"' tasks
weft service start paused
test "$(weft service ps paused --format json | grep -c '"state": "running"')" = 2
weft service stop paused
