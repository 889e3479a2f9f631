cache:
  listen: 0.0.0.0:11211
  hash: md5
  distribution: modula
  timeout: 1000
  servers:
    - cache1:11211:1
    - cache2:11211:1
