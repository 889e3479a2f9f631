services:
  jupyter:
    image: apps.test/jupyter:1
    restart: unless-stopped
    environment:
      JUPYTER_TOKEN: example
    ports: ["8888:8888"]
    volumes: ["work:/home/jovyan/work"]
volumes:
  work:
