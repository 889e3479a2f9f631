client: debian
release: [master1, master2, master3, volume1, volume2, volume3, filer]
