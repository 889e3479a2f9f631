#!/bin/sh
timeout 5 node - <<'JS'
const socket = require('socket.io-client')(`http://${process.env.HOST}:8084`, { transports: ['polling'] });
socket.on('connect_error', (error) => { throw new Error(`${error.message} ${error.description}`); });
socket.on('disconnect', (reason) => { throw new Error(reason); });
socket.emit('echo', 'hello', (text) => process.exit(text === 'hello' ? 0 : 1));
JS
