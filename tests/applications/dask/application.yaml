client: dask
release: [scheduler, worker]
