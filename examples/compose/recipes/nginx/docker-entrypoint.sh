#!/bin/sh
# Runs the scripts in /docker-entrypoint.d before nginx starts. Its workers give up root themselves.
set -eu

if [ "${1:-}" = nginx ]; then
    find /docker-entrypoint.d -follow -type f -name '*.sh' | sort | while read -r script; do
        echo "running $script"
        sh "$script" </dev/null
    done
fi
exec "$@"
