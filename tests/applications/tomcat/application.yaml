client: debian
release: [tomcat]
