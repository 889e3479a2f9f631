client: etcd
release: [etcd1, etcd2, etcd3]
