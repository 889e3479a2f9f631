x-weed: &weed
  image: apps.test/seaweedfs:1
  restart: unless-stopped

services:
  master1:
    <<: *weed
    command: >
      master -ip=master1 -ip.bind=0.0.0.0 -mdir=/data -volumeSizeLimitMB=16 -defaultReplication=001
      -peers=master1:9333,master2:9333,master3:9333
  master2:
    <<: *weed
    command: >
      master -ip=master2 -ip.bind=0.0.0.0 -mdir=/data -volumeSizeLimitMB=16 -defaultReplication=001
      -peers=master1:9333,master2:9333,master3:9333
  master3:
    <<: *weed
    command: >
      master -ip=master3 -ip.bind=0.0.0.0 -mdir=/data -volumeSizeLimitMB=16 -defaultReplication=001
      -peers=master1:9333,master2:9333,master3:9333
  volume1:
    <<: *weed
    command: volume -ip=volume1 -ip.bind=0.0.0.0 -dir=/data -mserver=master1:9333,master2:9333,master3:9333
    depends_on: [master1, master2, master3]
  volume2:
    <<: *weed
    command: volume -ip=volume2 -ip.bind=0.0.0.0 -dir=/data -mserver=master1:9333,master2:9333,master3:9333
    depends_on: [master1, master2, master3]
  volume3:
    <<: *weed
    command: volume -ip=volume3 -ip.bind=0.0.0.0 -dir=/data -mserver=master1:9333,master2:9333,master3:9333
    depends_on: [master1, master2, master3]
  filer:
    <<: *weed
    command: filer -ip=filer -ip.bind=0.0.0.0 -master=master1:9333,master2:9333,master3:9333
    ports: ["8889:8888"]
    depends_on: [volume1, volume2, volume3]
