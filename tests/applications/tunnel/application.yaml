client: vpn-provider
release: [vpn]
shared_network: {owner: vpn, joiner: web, volume: records, firewall: true}
