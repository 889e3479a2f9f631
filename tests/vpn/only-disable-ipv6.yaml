# An ordinary service that turns IPv6 off.
services:
  app:
    extends: {file: services.yaml, service: published-app}
    sysctls: {net.ipv6.conf.all.disable_ipv6: 1}
  neighbor:
    extends: {file: services.yaml, service: neighbor}
