/**
 * Tests disaster recovery with `skein up --restore`. A shop is backed up from three hosts to a real S3 server. All three hosts
 * are lost, and two new ones take over. Each host is a network namespace with its own Docker engine, on an isolated test network
 * (the "lab"). `upInLab` and `startUp` run `skein up` on a host, and `skeinAt` runs other commands against that peer.
 */
import '../../../support/short-watch.js'
import { execFile } from 'node:child_process'
import { existsSync, mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import t from 'tap'
import { createQueue } from '../../../../lib/features/queues/index.js'
import { connect } from '../../../../lib/index.js'
import { postgresVersion } from '../../../simulation/drill/images/postgres.js'
import { enterLab, eventually, type TestEngine } from '../../../support/engine.js'
import { labAddress } from '../../../support/lab.js'
import { upInLab } from '../../../support/lab-peer.js'
import { startRclone, withoutRclone } from '../../../support/rclone.js'
import { killContainers, skeinAt, startUp } from './support.js'

const lab = await enterLab()
t.setTimeout(800_000)
const bin = `/usr/lib/postgresql/${postgresVersion()}/bin`
const skip = withoutRclone || (postgresVersion() === undefined && 'not installed: postgresql')

/** The containers see the host's PostgreSQL, which keeps the built image small. */
function writeShop(dir: string, logs: string): string {
  mkdirSync(join(dir, 'uploads'))
  const start = `[ -d /data/pg ] || ${bin}/initdb -N -D /data/pg -U shop --locale=C; exec ${bin}/postgres -D /data/pg -k /data -h ''`
  const db = {
    build: '.',
    user: '65534',
    command: ['/bin/sh', '-c', start],
    stop_signal: 'SIGINT',
    volumes: ['db:/data', ...['/usr', '/lib', '/lib64'].map((path) => `${path}:${path}:ro`)],
  }
  const web = {
    build: '.',
    stop_grace_period: '0s',
    secrets: ['key'],
    volumes: [
      './uploads:/uploads',
      'files:/files',
      { type: 'bind', source: logs, target: '/logs', bind: { create_host_path: true } },
    ],
  }
  const stack = { services: { db, web }, volumes: { db: null, files: null }, secrets: { key: { file: './key' } } }
  const image = 'FROM busybox\nRUN echo built > /version && mkdir -m 777 /data\nVOLUME /files/inner\nCMD ["sleep", "9999"]\n'
  const files = { 'compose.yaml': JSON.stringify(stack), Dockerfile: image, key: 'the secret', 'uploads/logo': 'sent' }
  for (const [name, content] of Object.entries(files)) writeFileSync(join(dir, name), content)
  return join(dir, 'compose.yaml')
}

async function sql(engines: readonly TestEngine[], statement: string): Promise<string | undefined> {
  const host = engines.map(({ dir }) => `${dir}/data/volumes/shop_db/_data`).find(existsSync) ?? '/nowhere'
  const pending = promisify(execFile)(`${bin}/psql`, ['-qAt', '-h', host, '-U', 'shop', '-c', statement, 'postgres'])
  return (await pending.catch(() => undefined))?.stdout.trim()
}

t.test('one command brings the shop back on fewer hosts with other names', { skip }, async (t) => {
  const s3 = await startRclone(t, labAddress)
  const url = `${s3.url}/shop`
  const engines = await Promise.all([1, 2, 3, 4, 5].map(() => lab.addMachine().startEngine()))
  const [h1, h2, h3, n1, n2] = engines as [TestEngine, TestEngine, TestEngine, TestEngine, TestEngine]
  const [oldHosts, newHosts, logs] = [[h1, h2, h3], [n1, n2], join(lab.dir(), 'logs')]

  await h1.importBusybox()
  const first = await upInLab(h1, 'h1')
  const joining = ['--join', first.invite?.worker ?? '', '--label', 'zone=old']
  const oldPeers = [first, ...(await Promise.all([upInLab(h2, 'h2', joining), upInLab(h3, 'h3', joining)]))]
  t.teardown(() => Promise.all(oldPeers.map((peer) => peer.end('SIGKILL'))))
  const skeinOnOldCluster = skeinAt(h1, 'h1', s3.env)
  t.match(await skeinOnOldCluster(`stack deploy -c ${writeShop(lab.dir(), logs)} shop`), { code: 0 })
  {
    await using cluster = await connect(first.invite?.manager ?? '')
    const write = 'echo new > /uploads/photo; echo outer > /files/a; echo inner > /files/inner/b; echo line > /logs/log'
    t.equal(await cluster.tasks.exec('shop_web', ['sh', '-c', write]), 0)
    await createQueue(cluster, 'mail').add({ to: 'ada' })
    // The import takes the team over its quota. A quota below the measured use could not be set afterwards.
    await cluster.namespaces.create({ name: 'team', quota: { volumeBytes: 1 } })
    const notes = execFile('tar', ['-c', '-C', '/etc', 'passwd'], { encoding: 'buffer' }).stdout as AsyncIterable<Uint8Array>
    await cluster.namespace('team').volumes.import('notes', notes, { to: 'h3' })
    await cluster.namespaces.update('team', { quota: { volumeCopyBytes: 1, volumeBytes: 1 } })
  }
  await eventually(
    'PostgreSQL answers',
    async () => (await sql(oldHosts, 'create table orders (id int primary key)')) !== undefined,
  )
  let [acknowledged, isOrdering] = [0, true]
  const ordering = (async () => {
    for (; isOrdering; await sleep(50))
      if ((await sql(oldHosts, `insert into orders values (${acknowledged + 1})`)) !== undefined) acknowledged++
  })()
  await eventually('orders arrive', () => acknowledged >= 10)
  const ordersBeforeBackup = acknowledged
  t.match(await skeinOnOldCluster(`backup --to ${url}`), { code: 0 })
  isOrdering = false
  await ordering
  t.ok(acknowledged > ordersBeforeBackup, 'orders arrived during the backup')

  await Promise.all(oldPeers.map((peer) => peer.end('SIGKILL')))
  await Promise.all(oldHosts.map((engine) => killContainers(engine).then(() => engine.kill())))
  rmSync(logs, { recursive: true })

  const flags = `--restore ${url} --restore-nodes 2 --invite`
  const mistyped = startUp(t, n1, 'n1', flags, s3.env, 'another passphrase')
  t.not(await mistyped.exited, 0)
  t.match(mistyped.output(), /passphrase/)
  t.notOk(existsSync(join(n1.dir, 'n1')) && readdirSync(join(n1.dir, 'n1')).length > 0, 'a wrong passphrase leaves nothing')

  const founder = startUp(t, n1, 'n1', flags, s3.env)
  const [, invitation = ''] = await founder.prints(/a worker: .* --join (\S+)/)
  const skein = skeinAt(n1, 'n1', s3.env)
  t.match(founder.output(), 'the old cluster must be stopped')
  t.match((await skein('status')).text, 'Data has not been restored yet from the backup')
  t.strictSame(await n1.docker.listContainers({ all: true }), [], 'no task starts before its data')
  startUp(t, n2, 'n2', `--join ${invitation}`)
  await founder.prints(/restored all data from \S+/)
  t.match(founder.output(), /shop_db: h\d → n\d/)
  t.match(founder.output(), /team\/notes: restored on n\d/)

  const count = () =>
    eventually('PostgreSQL answers again', () => sql(newHosts, `select count(*) from orders where id <= ${ordersBeforeBackup}`))
  t.equal(await count(), String(ordersBeforeBackup), 'every order that was acknowledged before the backup is back')
  const read = async (files: string) => {
    await eventually('the shop runs', async () => (await skein('task exec shop_web -- true')).code === 0)
    return (await skein(`task exec shop_web -- cat ${files}`)).text
  }
  t.equal(
    await read('/version /uploads/photo /files/a /files/inner/b /logs/log /uploads/logo /run/secrets/key'),
    'built\nnew\nouter\ninner\nline\nsentthe secret',
  )
  await using cluster = await connect(/another manager: .* --join (\S+)/.exec(founder.output())?.[1] ?? '')
  t.match((await skein('queue ls')).text, /mail +1 /)
  t.strictSame((await cluster.nodes.list()).items.map(({ name }) => name).sort(), ['n1', 'n2'])
  const lasting = (await cluster.problems()).items.filter(
    ({ kind, namespace }) => ['node', 'volume', 'copies'].includes(kind) && !namespace,
  )
  t.strictSame(lasting, [], 'no alert about the old nodes or their data remains')
  t.comment((await skein('status')).text)

  await cluster.tasks.exec('shop_web', ['sh', '-c', 'echo spoiled > /files/a'])
  t.match(await skein(`volume restore shop_files --from ${url}`), { text: /replace its data with --force/ })
  const restored = await skein(`volume restore shop_files --from ${url} --force`)
  t.equal(await read('/files/a /files/inner/b'), 'outer\ninner\n', 'one volume comes back into the living cluster')
  const [, undo = restored.text] = /undo this with `skein (.*?)`/.exec(restored.text) ?? []
  t.match(await skein(undo), { code: 0 })
  t.equal(await read('/files/a'), 'spoiled\n', 'that can be undone')

  await founder.kill()
  await startUp(t, n1, 'n1', flags, {}, '').prints(/restored all data from \S+/)
  t.equal(await read('/files/a'), 'spoiled\n', 'the same command needs neither target nor passphrase, and overwrites nothing')
})
