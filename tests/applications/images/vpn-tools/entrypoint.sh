#!/bin/sh
# Takes the place of the parent's, whose rule is not wanted here.
exec "$@"
