/**
 * Tests the backup guide's stack files (recipes) with real databases, which are backed up while they take writes. Each is then
 * restored over its existing data, and again into a new cluster after all servers are lost. `upInLab` and `startUp` run
 * `skein up` in a sandbox (the lab).
 */
import '../../../support/short-watch.js'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import t, { type Test } from 'tap'
import { type Cluster, connect } from '../../../../lib/index.js'
import {
  importImage,
  mariadbImage,
  postgresImage,
  recipeOf,
  shellIn,
  sqliteImage,
  withoutDatabases,
} from '../../../support/databases.js'
import { enterLab, eventually } from '../../../support/engine.js'
import { upInLab } from '../../../support/lab-peer.js'
import { killContainers, skeinAt, startUp } from './support.js'

const lab = await enterLab()
const timeout = 850_000
t.setTimeout(timeout)

const postgres = {
  recipe: recipeOf('PostgreSQL'),
  client: 'psql -h 127.0.0.1 -U postgres -qAt -v ON_ERROR_STOP=1 -c',
  prepare: 'pgbench -U postgres -iq postgres',
  // Each of these recycles the WAL that the backup needs, unless the recipe holds it.
  churn: 'psql -U postgres -c "select pg_switch_wal()" -c checkpoint',
  check: 'pg_amcheck -U postgres --install-missing --heapallindexed --parent-check postgres; echo ok',
  intact: 'ok',
}
/**
 * Shell commands for each database: `prepare` fills it, `churn` adds load during the backup, and `check` must print `intact`
 * after a restore.
 */
const databases = {
  postgres,
  // The layout of PostgreSQL 18, set up as the guide says.
  nested: {
    ...postgres,
    churn: 'true',
    recipe: postgres.recipe
      .replace(/postgres:(?!17)/g, 'nested:')
      .replace('postgres:17', 'postgres:18')
      .replace('/data]', ']')
      .replace(/( +)command:/, '$1path: 18/docker\n$&'),
  },
  mariadb: {
    recipe: recipeOf('MariaDB'),
    client: 'mariadb -psecret -N mysql -e',
    prepare: 'mariadb -psecret -e "create database shop; use shop; create table filler select seq, md5(seq) from seq_1_to_50000"',
    churn: 'mariadb -psecret -e "update shop.filler set seq = seq + 1 limit 500"',
    check: 'cat /var/lib/mysql/.my-healthcheck.cnf; mariadb-check -psecret --all-databases --extended --silent',
    intact: 'credentials',
  },
  sqlite: {
    recipe: recipeOf('SQLite'),
    client: `run-as node sqlite3 -cmd '.timeout 60000' /data/app.db`,
    prepare: `cd /data; mkdir files; echo photo >files/a; echo key >.key; sqlite3 app.db 'pragma journal_mode=wal'; chown -R node .`,
    churn: 'true',
    check: `cd /data; cat files/a .key; sqlite3 app.db 'pragma journal_mode; pragma integrity_check'`,
    intact: 'photo\nkey\nwal\nok',
  },
}
type Name = keyof typeof databases
const names = Object.keys(databases) as Name[]
const forEach = <T>(action: (name: Name, at: number) => Promise<T>) => Promise.all(names.map(action))
const sql = (cluster: Cluster, name: Name, statement: string) =>
  shellIn(cluster, `db_${name}`, `${databases[name].client} "${statement}"`)
const order = 'begin; update counter set n = n + 1; insert into orders select n from counter; commit'
const ordersIn = async (cluster: Cluster, name: Name) => Number(await sql(cluster, name, 'select count(*) from orders'))
const responds = (cluster: Cluster, name: Name) =>
  eventually(`${name} responds`, () => sql(cluster, name, 'select 1').catch(() => undefined), 180_000)

async function checkRestored(t: Test, cluster: Cluster, name: Name, ordersBeforeBackup = Number.NaN): Promise<void> {
  await responds(cluster, name)
  t.equal(await shellIn(cluster, `db_${name}`, databases[name].check), databases[name].intact, `${name} passes its own check`)
  const orders = await ordersIn(cluster, name)
  t.ok(orders >= ordersBeforeBackup, `${name} has every order from before the backup`)
  t.equal(await sql(cluster, name, `${order}; select n from counter`), String(orders + 1), `${name} is consistent and writable`)
}

t.test('each recipe survives a restore over its data, and a rebuild', { skip: withoutDatabases, timeout }, async (t) => {
  const start = () => lab.addMachine().startEngine()
  const [old, fresh] = await Promise.all([start(), start()])
  const image = postgresImage()
  const Env = [...(image.settings.Env ?? []), 'PGDATA=/var/lib/postgresql/18/docker']
  await importImage([old, fresh], 'postgres:17', image)
  await importImage([old, fresh], 'postgres:18', {
    ...image,
    settings: { ...image.settings, Env, Volumes: { '/var/lib/postgresql': {} } },
  })
  await importImage([old, fresh], 'mariadb:11', mariadbImage())
  await importImage([old, fresh], 'my-app:latest', sqliteImage())

  // The manager has no engine, so the output crosses the network.
  const [dir, url] = [lab.dir(), `file://${lab.dir()}`]
  const manager = await upInLab({ machine: lab.addMachine(), dir: old.dir, socket: `${dir}/no-engine` }, 'manager')
  const peers = [manager, await upInLab(old, 'worker', ['--join', manager.invite?.worker ?? ''])]
  t.teardown(() => Promise.all(peers.map((peer) => peer.end('SIGKILL'))))
  const skein = async (line: string): Promise<string> => {
    const { code, text } = await skeinAt(old, 'manager', { DB_PASSWORD: 'secret' })(line)
    if (code !== 0) throw new Error(`skein ${line}: ${text}`)
    return text
  }
  for (const name of names) writeFileSync(join(dir, name), databases[name].recipe)
  await skein(`stack deploy ${names.map((name) => `-c ${join(dir, name)}`).join(' ')} db`)
  await using cluster = await connect(manager.invite?.manager ?? '')
  await forEach(async (name) => {
    if (name !== 'sqlite') await responds(cluster, name)
    await shellIn(cluster, `db_${name}`, databases[name].prepare)
    await sql(
      cluster,
      name,
      'create table orders (id int primary key); create table counter (n int); insert into counter values (0)',
    )
  })

  const writing = forEach((name) => {
    const { client, churn } = databases[name]
    return shellIn(cluster, `db_${name}`, `until [ -e /tmp/stop ]; do ${client} "${order}"; ${churn}; sleep 0.1; done`)
  })
  const ordersBeforeBackup = await forEach((name) =>
    eventually('orders arrive', async () => (await ordersIn(cluster, name)) || undefined),
  )
  const since = Date.now() / 1000
  t.match(await skein(`backup --to ${url}`), 'no tasks are paused during a backup')
  const filters = { event: ['pause'] }
  t.equal(await text(await old.docker.getEvents({ since, until: Date.now() / 1000, filters })), '')
  await forEach((name) => shellIn(cluster, `db_${name}`, 'touch /tmp/stop; test ! -e /tmp/skein-backup'))
  await t.resolves(writing, 'no transaction has failed')

  await forEach(async (name, at) => {
    t.ok((await ordersIn(cluster, name)) > Number(ordersBeforeBackup[at]), `${name} was written during the backup`)
    await sql(cluster, name, 'drop table orders')
    await skein(`volume restore db_${name} --from ${url} --force`)
    await checkRestored(t, cluster, name, ordersBeforeBackup[at])
  })
  // A restored database has leftovers of its backup, which must not break the next one.
  await skein(`backup --to file://${lab.dir()}`)

  await Promise.all(peers.map((peer) => peer.end('SIGKILL')))
  await killContainers(old).then(() => old.kill())
  const up = startUp(t, fresh, 'new', `--restore ${url} --invite`)
  await up.prints(/restored all data from \S+/, 300_000)
  const [, invitation = ''] = await up.prints(/manager: .* --join (\S+)/)
  await using rebuilt = await connect(invitation)
  await forEach((name, at) => checkRestored(t, rebuilt, name, ordersBeforeBackup[at]))
})
