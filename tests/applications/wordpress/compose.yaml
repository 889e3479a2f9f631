services:
  db:
    image: apps.test/mariadb:1
    restart: unless-stopped
    environment:
      MARIADB_ROOT_PASSWORD: example
      MARIADB_DATABASE: wordpress
      MARIADB_USER: wordpress
      MARIADB_PASSWORD: example
    volumes: ["db:/var/lib/mysql"]
  wordpress:
    image: apps.test/wordpress:1
    restart: unless-stopped
    environment:
      WORDPRESS_DB_HOST: db
      WORDPRESS_DB_NAME: wordpress
      WORDPRESS_DB_USER: wordpress
      WORDPRESS_DB_PASSWORD: example
    volumes: ["html:/var/www/html"]
    depends_on: [db]
  nginx:
    image: apps.test/nginx:1
    restart: unless-stopped
    ports: ["8080:80"]
    volumes:
      - ./nginx.conf:/etc/nginx/conf.d/default.conf:ro
      - html:/var/www/html:ro
    depends_on: [wordpress]
volumes:
  db:
  html:
