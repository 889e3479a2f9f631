services:
  sftp:
    image: apps.test/sftp:1
    restart: unless-stopped
    command: user:example:1001:100:upload
    ports: ["2222:22"]
    volumes: ["upload:/home/user/upload"]
volumes:
  upload:
