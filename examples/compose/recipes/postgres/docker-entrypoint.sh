#!/usr/bin/env bash
# Starts PostgreSQL, and first creates the database if its folder is empty. It reads POSTGRES_USER,
# POSTGRES_PASSWORD, POSTGRES_DB, each also from a file (NAME_FILE), POSTGRES_HOST_AUTH_METHOD and
# POSTGRES_INITDB_ARGS. It runs the *.sql and *.sh files of /docker-entrypoint-initdb.d once.
set -euo pipefail

[[ ${1:-} != -* ]] || set -- postgres "$@"
[ "${1:-}" = postgres ] || exec "$@"

# Files are read now, since only root may be able to read them.
for name in POSTGRES_USER POSTGRES_PASSWORD POSTGRES_DB; do
    file=${name}_FILE
    if [ -n "${!file:-}" ]; then
        value=$(<"${!file}")
        export "$name=$value"
        unset "$file"
    fi
done
export POSTGRES_USER=${POSTGRES_USER:-postgres}
export POSTGRES_DB=${POSTGRES_DB:-$POSTGRES_USER}

mkdir -p "$PGDATA"
if [ "$(id -u)" = 0 ]; then
    find "$PGDATA" /run/postgresql ! -user postgres -exec chown postgres {} +
    exec gosu postgres "$0" "$@"
fi
chmod 700 "$PGDATA"

sql() {
    psql --no-psqlrc --set ON_ERROR_STOP=1 --username "$POSTGRES_USER" "$@"
}

if [ ! -s "$PGDATA/PG_VERSION" ]; then
    method=${POSTGRES_HOST_AUTH_METHOD:-scram-sha-256}
    if [ -z "${POSTGRES_PASSWORD:-}" ] && [ "$method" != trust ]; then
        echo 'A new database needs POSTGRES_PASSWORD, or POSTGRES_HOST_AUTH_METHOD=trust.' >&2
        exit 1
    fi
    read -ra options <<<"${POSTGRES_INITDB_ARGS:-}"
    initdb --username "$POSTGRES_USER" --pwfile <(printf '%s\n' "${POSTGRES_PASSWORD:-}") "${options[@]}"
    echo "host all all all $method" >>"$PGDATA/pg_hba.conf"

    # This server has no TCP port, so no other container sees a half-built database.
    pg_ctl --wait --options "-c listen_addresses=''" start
    if [ "$POSTGRES_DB" != postgres ]; then
        sql --dbname postgres --set name="$POSTGRES_DB" <<<'CREATE DATABASE :"name"'
    fi
    for file in /docker-entrypoint-initdb.d/*; do
        case $file in
        *.sql) sql --dbname "$POSTGRES_DB" --file "$file" ;;
        *.sh) bash "$file" ;;
        esac
    done
    pg_ctl --wait --mode fast stop
    echo 'The database is created.'
fi
exec "$@"
