services:
  scheduler:
    image: apps.test/dask:1
    restart: unless-stopped
    hostname: scheduler
    command: python -m dask scheduler
    ports: ["8786:8786", "8787:8787"]
  worker:
    image: apps.test/dask:1
    restart: unless-stopped
    command: python -m dask worker tcp://scheduler:8786 --nthreads 1
    deploy:
      replicas: 2
