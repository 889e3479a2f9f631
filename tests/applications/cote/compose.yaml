x-service: &service
  image: apps.test/cote:1
  restart: unless-stopped
  init: true

services:
  api:
    <<: *service
    command:
      - node
      - -e
      - |
        const requester = new (require('cote').Requester)({ name: 'api', timeout: 3000 });
        require('http').createServer((request, response) => requester.send({ type: 'greet', name: request.url.slice(1) })
          .then((text) => response.end(text), () => response.writeHead(504).end())).listen(5000);
    ports: ["8087:5000"]
  greeter:
    <<: *service
    command:
      - node
      - -e
      - "new (require('cote').Responder)({ name: 'greeter' }).on('greet', async ({ name }) => 'Hello, ' + name)"
