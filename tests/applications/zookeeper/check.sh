#!/bin/sh
exec python client.py "$1" "$HOST" "$KEY"
