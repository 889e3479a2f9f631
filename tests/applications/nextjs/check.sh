#!/bin/sh
curl -fsS -m 5 "http://$HOST:3000/?name=$KEY" | grep "Hello, $KEY"
