# An OpenVPN server that masquerades its clients only towards the stack's services.
services:
  vpn:
    extends: {file: services.yaml, service: server}
    command: server.sh stack-only
  neighbor:
    extends: {file: services.yaml, service: neighbor}
