# Nextcloud: the labels of admin_manual/configuration_server/reverse_proxy_configuration.rst
# in github.com/nextcloud/documentation at e0e7f630d631.
# That page leaves the rule to the reader.
services:
  nextcloud:
    image: stand-in:8080
    pull_policy: never
    deploy:
      labels:
        - traefik.enable=true
        - traefik.http.routers.nextcloud.rule=Host(`nextcloud.example.com`)
        - traefik.http.routers.nextcloud.middlewares=nextcloud_redirectregex
        - traefik.http.middlewares.nextcloud_redirectregex.redirectregex.permanent=true
        - traefik.http.middlewares.nextcloud_redirectregex.redirectregex.regex=https://(.*)/.well-known/(?:card|cal)dav
        - traefik.http.middlewares.nextcloud_redirectregex.redirectregex.replacement=https://$${1}/remote.php/dav
