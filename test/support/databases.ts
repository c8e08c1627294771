/**
 * Helpers for the database backup tests: the stack files (recipes) of the backup guide, and stand-in images. Those are built from
 * locally installed databases, with the paths, users and variables of the official images.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { basename } from 'node:path'
import { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import type { Cluster } from '../../lib/index.js'
import { baseFiles, type StandIn, searchPath, setpriv } from '../simulation/drill/images/base.js'
import { copies, packLayer, run, script } from '../simulation/drill/images/layer.js'
import { postgres, postgresVersion } from '../simulation/drill/images/postgres.js'
import type { TestEngine } from './engine.js'

const unpacked = process.env.SKEIN_TEST_DATABASES ?? '/usr/local/lib/skein-test-databases'

/** The reasons to skip a test, or false. */
export const withoutPostgres = postgresVersion() === undefined && 'not installed: postgresql'
export const withoutDatabases = withoutPostgres || (!existsSync(unpacked) && `needs scripts/unpack-databases.sh ${unpacked}`)

/** The stack file under a heading of the guide. */
export function recipeOf(heading: string): string {
  const guide = readFileSync(new URL('../../../docs/guides/backup-modes.md', import.meta.url), 'utf8')
  const [, recipe] = new RegExp(`### ${heading}\n\n\`{3}yaml\n(.*?)\`{3}`, 's').exec(guide) ?? []
  if (recipe === undefined) throw new Error(`the guide has no recipe for ${heading}`)
  return recipe
}

/** Resolves with what the script prints, and rejects if it fails. */
export async function shellIn(cluster: Pick<Cluster, 'tasks'>, service: string, lines: string): Promise<string> {
  const output = { stdout: '', stderr: '' }
  const code = await cluster.tasks.exec(service, ['sh', '-ec', lines], {
    onOutput(stream, data) {
      output[stream] += Buffer.from(data).toString()
    },
  })
  if (code !== 0) throw new Error(`${service}: exit code ${code}: ${output.stdout}${output.stderr}`)
  return output.stdout.trim()
}

/**
 * An image is described by its `files`, its Docker `settings`, and the `programs` whose shared libraries it needs. This one adds
 * backup and checking tools to the basic PostgreSQL stand-in.
 */
export function postgresImage(): StandIn {
  const { programs, files, settings } = postgres()
  const [own, extensions] = [`/usr/lib/postgresql/${postgresVersion()}`, `/usr/share/postgresql/${postgresVersion()}/extension`]
  const more = ['bin/pg_basebackup', 'bin/pgbench', 'bin/pg_amcheck', 'lib/amcheck.so'].map((path) => `${own}/${path}`)
  const amcheck = readdirSync(extensions).flatMap((name) => (name.startsWith('amcheck') ? `${extensions}/${name}` : []))
  return { programs: [...programs, ...more], files: { ...files, ...copies([...more, ...amcheck]) }, settings }
}

/** Unlike the official entrypoint, this one corrects no owners after the first start. */
const startMariadb = `if [ ! -d /var/lib/mysql/mysql ]; then
  chown nobody:nobody /var/lib/mysql
  echo "alter user root@localhost identified by '$MARIADB_ROOT_PASSWORD';" >/tmp/init.sql
  run-as nobody mariadb-install-db --auth-root-authentication-method=normal --skip-test-db --force
  echo credentials >/var/lib/mysql/.my-healthcheck.cnf
  set -- --init-file=/tmp/init.sql
fi
exec run-as nobody mariadbd "$@"
`

/** It has dash and GNU tar, as the official image does. The other two have busybox, as Alpine's do. */
export function mariadbImage(): StandIn {
  const tools = ['mariadb', 'mariadb-backup', 'mariadb-check', 'my_print_defaults'].map((name) => `/usr/bin/${name}`)
  const programs = ['/usr/sbin/mariadbd', ...tools]
  const own = [...programs, '/usr/bin/mariadb-install-db', '/usr/share/mysql']
  const server = 'datadir=/var/lib/mysql\ninnodb-log-file-size=16M\nskip-name-resolve'
  return {
    programs: [...programs.map((path) => unpacked + path), '/usr/bin/tar'],
    files: {
      ...Object.fromEntries(own.map((path) => [path, { copy: unpacked + path }])),
      ...copies(['/usr/bin/tar', '/bin/sh']),
      '/etc/mysql/my.cnf': { text: `[client-server]\nsocket=/run/mysqld/mysqld.sock\n[mysqld]\n${server}\n` },
      '/run/mysqld': { directoryMode: 0o1777 },
      '/start': script(startMariadb),
    },
    settings: { Env: [`PATH=${searchPath}`], Cmd: ['/start'], Volumes: { '/var/lib/mysql': {} } },
  }
}

export function sqliteImage(): StandIn {
  const program = `${unpacked}/usr/bin/sqlite3`
  return {
    programs: [program],
    files: { '/usr/bin/sqlite3': { copy: program } },
    settings: { Env: [`PATH=${searchPath}`], Cmd: ['sleep', '9999'] },
  }
}

/** The input of `docker import`: a tar archive, and the instructions for its `--change`. @param dir For temporary files. */
export async function packImage({ programs, files, settings }: StandIn, dir: string) {
  const folders = existsSync(unpacked) ? readdirSync(`${unpacked}/usr/lib`).map((name) => `${unpacked}/usr/lib/${name}`) : []
  const { stdout } = await run('ldd', [setpriv, ...programs], { env: { ...process.env, LD_LIBRARY_PATH: folders.join(':') } })
  const libraries = (stdout.match(/\/\S+(?= \(0x)/g) ?? []).map((copy) => [
    copy.startsWith(unpacked) ? `/lib/${basename(copy)}` : copy,
    { copy },
  ])
  const layer = await packLayer({ ...(await baseFiles()), ...Object.fromEntries(libraries), ...files }, dir)
  const { Env = [], Entrypoint = [], Cmd = [], Volumes = {} } = settings
  const changes = [
    ...Env.map((each) => `ENV ${each}`),
    ...Object.keys(Volumes).map((path) => `VOLUME ${path}`),
    `ENTRYPOINT ${JSON.stringify(Entrypoint)}`,
    `CMD ${JSON.stringify(Cmd)}`,
  ]
  return { layer, changes }
}

export async function importImage(engines: readonly TestEngine[], repo: string, image: StandIn): Promise<void> {
  const { layer, changes } = await packImage(image, engines[0]?.dir ?? '')
  for (const { docker } of engines)
    await text(await docker.importImage(Readable.from([layer]), { repo, changes: changes.join('\n') }))
}
