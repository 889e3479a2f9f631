#!/bin/sh
set -eu
if [ ! -e /data/signing.key ]; then
    python -m synapse.app.homeserver --config-path "$SYNAPSE_CONFIG_PATH" --generate-keys
fi
exec python -m synapse.app.homeserver --config-path "$SYNAPSE_CONFIG_PATH"
