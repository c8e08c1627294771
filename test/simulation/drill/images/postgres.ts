/**
 * A stand-in for Docker Hub's `postgres` image in the drill (the fault-injection test). It runs this machine's Debian package,
 * whatever version the tag names.
 */
import { existsSync, readdirSync } from 'node:fs'
import { type StandIn, searchPath } from './base.js'
import { copies, script } from './layer.js'

const home = '/usr/lib/postgresql'
const data = '/var/lib/postgresql/data'

const entrypoint = `[ "$1" = postgres ] || exec "$@"
if [ -n "\${POSTGRES_PASSWORD_FILE:-}" ]; then
  POSTGRES_PASSWORD=$(cat "$POSTGRES_PASSWORD_FILE")
  export POSTGRES_PASSWORD
  unset POSTGRES_PASSWORD_FILE
fi
if [ "$(id -u)" = 0 ]; then
  mkdir -p "$PGDATA"
  chown -R postgres:postgres "$PGDATA" /run/postgresql
  chmod 700 "$PGDATA"
  exec run-as postgres "$0" "$@"
fi
if [ ! -s "$PGDATA/PG_VERSION" ]; then
  user=\${POSTGRES_USER:-postgres}
  database=\${POSTGRES_DB:-$user}
  echo "\${POSTGRES_PASSWORD:?a new database needs a password}" |
    initdb --username="$user" --pwfile=/dev/stdin --auth=trust --encoding=UTF8 --locale=C
  echo "listen_addresses = '*'" >> "$PGDATA/postgresql.conf"
  echo 'host all all all scram-sha-256' >> "$PGDATA/pg_hba.conf"
  pg_ctl --wait --options="-c listen_addresses=''" start
  [ "$database" = postgres ] || createdb --username="$user" "$database"
  pg_ctl --wait --mode=fast stop
fi
exec "$@"
`

/** The major version of the installed server. */
export function postgresVersion(): string | undefined {
  return existsSync(home) ? readdirSync(home).findLast((version) => existsSync(`${home}/${version}/bin/initdb`)) : undefined
}

export function postgres(): StandIn {
  const version = postgresVersion()
  const [own, share] = [`${home}/${version}`, `/usr/share/postgresql/${version}`]
  const commands = ['postgres', 'initdb', 'pg_ctl', 'createdb', 'psql', 'pg_isready', 'pg_dump', 'pg_restore']
  const programs = [...commands.map((name) => `${own}/bin/${name}`), `${own}/lib/plpgsql.so`, `${own}/lib/dict_snowball.so`]
  const shared = [
    ...readdirSync(share).filter((name) => !['man', 'extension', 'contrib'].includes(name)),
    'extension/plpgsql.control',
    'extension/plpgsql--1.0.sql',
  ]
  return {
    programs,
    files: {
      ...copies([...programs, ...shared.map((name) => `${share}/${name}`), '/usr/share/zoneinfo/UTC']),
      '/usr/local/bin/docker-entrypoint.sh': script(entrypoint),
      '/run/postgresql': { directoryMode: 0o1777 },
      [data]: { directoryMode: 0o1777 },
    },
    settings: {
      Env: [`PATH=${searchPath}:${own}/bin`, `PG_MAJOR=${version}`, `PGDATA=${data}`],
      Entrypoint: ['docker-entrypoint.sh'],
      Cmd: ['postgres'],
      StopSignal: 'SIGINT',
      ExposedPorts: { '5432/tcp': {} },
      Volumes: { [data]: {} },
    },
  }
}
