#!/bin/sh
# Starts Redis as the user `redis`. The arguments can be options, a file with settings, or a command.
set -eu

case ${1:-} in -* | *.conf) set -- redis-server "$@" ;; esac
[ "${1:-}" = redis-server ] || exec "$@"

if [ "$(id -u)" = 0 ]; then
    find . ! -user redis -exec chown redis {} +
    exec gosu redis "$0" "$@"
fi
umask 077
# Without a password, Debian's build would refuse clients in other containers.
exec "$@" --protected-mode no
