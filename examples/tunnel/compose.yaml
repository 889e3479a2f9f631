# A download client whose traffic leaves only through a VPN. Put your provider's WireGuard key into the file
# wireguard.key, and set VPN_ADDRESS in .env. The web interface is on port 8080 of every node.
services:
  vpn:
    image: qmcgaw/gluetun:v3
    restart: unless-stopped
    cap_add: [NET_ADMIN]
    devices: [/dev/net/tun]
    environment:
      VPN_SERVICE_PROVIDER: mullvad
      VPN_TYPE: wireguard
      WIREGUARD_ADDRESSES: ${VPN_ADDRESS:-10.64.0.2/32}
    secrets: [wireguard_private_key]
    # Ports belong to the service that has the network.
    ports: ["8080:8080"]
  downloads:
    image: linuxserver/qbittorrent:5.1.2
    restart: unless-stopped
    network_mode: service:vpn
    depends_on:
      vpn: {condition: service_healthy}
    volumes: ["settings:/config", "downloads:/downloads"]
secrets:
  wireguard_private_key:
    file: wireguard.key
volumes:
  settings:
  downloads:
