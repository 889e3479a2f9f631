#!/bin/sh
curl -fsS -m 5 "http://$HOST:8087/$KEY" | grep -x "Hello, $KEY"
