services:
  ftp:
    image: apps.test/vsftpd:1
    restart: always
    environment:
      FTP_USER: user
      FTP_PASS: example
      PASV_MIN_PORT: 21100
      PASV_MAX_PORT: 21110
    ports: ["20:20", "21:21", "21100-21110:21100-21110"]
    volumes: ["files:/home/vsftpd"]
volumes:
  files:
