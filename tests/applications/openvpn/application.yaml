client: openvpn
release: [vpn]
