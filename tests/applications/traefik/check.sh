#!/bin/sh
curl -fsS -m 5 -H 'Host: provider.test' "http://$HOST:8093/$KEY" | grep "web /$KEY"
