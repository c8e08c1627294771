/**
 * Tests disaster recovery in Compose mode, on real Docker engines in a sandbox (the lab). PostgreSQL, Redis and nginx run from a
 * Compose file. Their only server is destroyed, and restored from a backup under another name. `upInLab` and `startUp` both run
 * `skein up`.
 */
import '../../../../support/short-watch.js'
import { execFileSync } from 'node:child_process'
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { type Cluster, connect } from '../../../../../lib/index.js'
import { imagesBlocker } from '../../../../simulation/drill/images/index.js'
import { nginx } from '../../../../simulation/drill/images/nginx.js'
import { postgres } from '../../../../simulation/drill/images/postgres.js'
import { redis } from '../../../../simulation/drill/images/redis.js'
import { importImage, shellIn } from '../../../../support/databases.js'
import { enterLab, eventually } from '../../../../support/engine.js'
import { upInLab } from '../../../../support/lab-peer.js'
import { killContainers, skeinAt, startUp } from '../../rebuild/support.js'

const lab = await enterLab()
const timeout = 600_000
t.setTimeout(timeout)

const project = {
  'compose.yaml': `
services:
  db:
    image: postgres:17
    environment: { POSTGRES_PASSWORD: secret }
    volumes: [db:/var/lib/postgresql/data]
    restart: always
  cache:
    image: redis:7
    command: redis-server /etc/redis.conf
    working_dir: /data
    volumes: [./redis:/data, ./redis.conf:/etc/redis.conf]
    restart: always
  web:
    image: nginx:1
    ports: ['8080:80']
    volumes: [./html:/srv/html:ro, ./conf/site.conf:/etc/nginx/conf.d/default.conf:ro]
volumes:
  db:
`,
  'redis.conf': 'appendonly yes\nappendfsync always\n',
  'conf/site.conf': 'server { listen 80; root /srv/html; }\n',
  'html/index.html': '<h1>shop</h1>\n',
  'html/img/logo.svg': '<svg/>'.repeat(500_000),
}

const sql = (cluster: Cluster, statement: string) =>
  shellIn(cluster, 'shop_db', `psql -h 127.0.0.1 -U postgres -qAtc "${statement}"`)
const keys = `redis-cli --scan | sort | xargs redis-cli mget`

/** Everything that the three services serve. */
function contentsOf(cluster: Cluster, address: string) {
  const page = async (path: string) => (await fetch(`http://${address}:8080${path}`, { headers: { connection: 'close' } })).text()
  const read = async () => ({
    rows: await sql(cluster, 'select * from orders order by id'),
    keys: await shellIn(cluster, 'shop_cache', keys),
    pages: [await page('/'), await page('/img/logo.svg')],
  })
  return eventually('all services respond', () => read().catch(() => undefined), 120_000)
}

t.test('every row, key and file is restored', { skip: imagesBlocker() ?? false, timeout }, async (t) => {
  const [old, fresh] = await Promise.all([lab.addMachine().startEngine(), lab.addMachine().startEngine()])
  for (const [name, image] of Object.entries({ 'postgres:17': postgres(), 'redis:7': redis, 'nginx:1': nginx }))
    await importImage([old, fresh], name, image)
  const [dir, url] = [join(lab.dir(), 'shop'), `file://${lab.dir()}`]
  for (const [name, text] of Object.entries(project)) {
    mkdirSync(join(dir, name, '..'), { recursive: true })
    writeFileSync(join(dir, name), text)
  }
  const listing = () => execFileSync('sh', ['-c', 'find html conf/* redis.conf -printf "%p %m %U %Ts\\n" | sort'], { cwd: dir })
  const peer = await upInLab(old, 'first')
  t.teardown(() => peer.end('SIGKILL'))
  const skein = skeinAt(old, 'first')
  t.match(await skein(`stack deploy --mode compose -c ${dir}/compose.yaml shop`), { code: 0, text: 'Compose mode on first' })
  await using cluster = await connect(peer.invite?.manager ?? '')
  await eventually('PostgreSQL responds', () => sql(cluster, 'select 1').catch(() => undefined), 120_000)
  await sql(cluster, 'create table orders as select id, md5(id::text) from generate_series(1, 2000) id')
  await shellIn(cluster, 'shop_cache', 'for n in $(seq 300); do echo "set cart:$n item-$n"; done | redis-cli')
  const [before, files] = [await contentsOf(cluster, old.machine.address), String(listing())]
  t.strictSame([before.rows.split('\n').length, before.keys.split('\n').length], [2000, 300])
  t.strictSame(before.pages, [project['html/index.html'], project['html/img/logo.svg']])
  const backup = await skein(`backup --to ${url}`)
  t.match(backup, { code: 0, text: '3 volumes, with 2 project paths and 1 Compose file' })
  t.notMatch(backup.text, 'left out')

  await peer.end('SIGKILL')
  await killContainers(old).then(() => old.kill())
  rmSync(dir, { recursive: true })
  const up = startUp(t, fresh, 'second', `--restore ${url} --invite`)
  await up.prints(/restored all data from \S+/, 300_000)
  t.match(up.output(), 'stack shop: first → second')
  const [, invitation = ''] = await up.prints(/manager: .* --join (\S+)/)
  await using rebuilt = await connect(invitation)
  t.strictSame(await contentsOf(rebuilt, fresh.machine.address), before)
  t.equal(String(listing()), files)
})
