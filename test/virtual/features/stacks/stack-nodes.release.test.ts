/**
 * A stack in Compose mode runs on one node. Tests that its volumes and its "project files" (read-only bind mounts from the
 * project directory) follow it to another node in a move, a restore or disaster recovery ("rebuild").
 *
 * A `FileHost` is a fake Docker host with real files, and `isCaller` makes the deploy appear to run on it. `pass(ms)` advances
 * virtual time.
 */

import { mkdirSync, rmSync, symlinkSync, truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { pathToFileURL } from 'node:url'
import t, { type Test } from 'tap'
import { type Cluster, listBackups, restoreRun, verifyBackup } from '../../../../lib/index.js'
import { fakeDeps, run as runCommand } from '../../../support/cli/fake-deps.js'
import { FileHost } from '../../file-hosts.js'
import { clock, connect, eventually, freshDir, pass, startCluster, startPeer } from '../../support.js'

t.setTimeout(240_000)

const base = {
  image: `registry.test/app@sha256:${'0'.repeat(64)}`,
  command: 'serve',
  deploy: { update_config: { monitor: '1s' } },
}
const services = {
  db: { ...base, volumes: ['db:/db', './settings.ini:/settings.ini'] },
  cache: { ...base, volumes: ['./cache:/cache'] },
  web: { ...base, volumes: ['./html:/html:ro', './web.conf:/web.conf:ro'] },
}
const rejected = (message: RegExp) => ({ code: 'ERR_SKEIN_PRECONDITION', message })

function projectIn(dir: string, members: object, name = 'shop') {
  const file = join(dir, 'compose.yaml')
  writeFileSync(file, JSON.stringify({ 'x-skein-mode': 'compose', services: members, volumes: { db: {} } }))
  return { name, file }
}

/**
 * Starts the workers h1 and h2, and deploys the stack on h1 from its project directory there. `data` maps every file to its
 * expected content, `enter` adds a worker, and `lose` stops h1 and removes it from the cluster.
 */
async function setUp(t: Test, members: object = services, namespace?: string) {
  const { client: admin } = await startCluster(t, { managers: 1 })
  const [h1, h2, dir] = [new FileHost(t), new FileHost(t), freshDir(t)]
  const enter = async (name: string, host: FileHost) => {
    const peer = await startPeer(t, { name, dir: freshDir(t), join: await admin.invite('worker'), drivers: [host.driver()] })
    await eventually(`${name} is ready`, async () => (await admin.nodes.get(name)).state === 'ready')
    return peer
  }
  const first = await enter('h1', h1)
  const second = await enter('h2', h2)
  if (namespace !== undefined) await admin.namespaces.create({ name: namespace, allow: ['host-paths'] })
  const client = namespace === undefined ? admin : admin.namespace(namespace)
  const files = { [`${dir}/html/index.html`]: 'hello', [`${dir}/web.conf`]: 'listen', [`${dir}/settings.ini`]: 'fast' }
  for (const [path, text] of Object.entries(files)) h1.write(path, text)
  h1.isCaller = true
  await client.stacks.deploy(projectIn(dir, members))
  const data = { ...files, 'shop_db/rows': 'order', [`${dir}/cache/keys`]: 'key' }
  if (members === services) for (const [path, text] of Object.entries(data)) h1.write(path, text)
  const target = { url: pathToFileURL(freshDir(t)).href, passphrase: 'correct horse' }
  const lose = async () => {
    await first.stop()
    await admin.nodes.remove('h1', { force: true })
  }
  const contentsOf = (host: FileHost) => Object.fromEntries(Object.keys(data).map((path) => [path, host.read(path)]))
  return { admin, client, h1, h2, first, second, dir, data, target, enter, lose, contentsOf }
}

async function nodesOf(cluster: Cluster): Promise<readonly string[]> {
  const [{ items: tasks }, { items: nodes }] = await Promise.all([cluster.tasks.list(), cluster.nodes.list()])
  const running = tasks.filter(({ observed, desired }) => observed === 'running' && desired === 'running')
  return running.map(({ node }) => nodes.find(({ id }) => id === node)?.name ?? '')
}

const runsOn = (cluster: Cluster, node: string, count = 3) =>
  eventually(`${count} tasks run on ${node}`, async () => (await nodesOf(cluster)).join() === Array(count).fill(node).join())

async function reasonOf(cluster: Cluster, service: string): Promise<string> {
  await pass(2_000)
  return JSON.stringify(await cluster.tasks.why(`${service}.1`))
}

t.test('a move takes all data and files along, and neither a deploy nor a rollback moves the stack back', async (t) => {
  const { client, h1, h2, dir, data, contentsOf, lose } = await setUp(t)
  await client.stacks.deploy(projectIn(dir, { ...services, web: { ...services.web, environment: ['EDITION=2'] } }))
  const remedies = (await client.nodes.planDrain('h1')).map(({ unplaced }) => unplaced?.remedy)
  t.strictSame(remedies, Array(3).fill('move the stack with its data (skein stack move shop --to NODE)'))
  await t.rejects(client.volumes.move('shop_db', 'h2'), rejected(/move it with `skein stack move shop --to h2`/))
  const before = (await client.services.list()).items.map(({ spec }) => spec)
  const move = await client.stacks.move('shop', 'h2')
  t.match(move, { from: 'h1', to: 'h2', files: [`${dir}/html`, `${dir}/web.conf`], transfer: { phase: 'done' } })
  t.strictSame([await nodesOf(client), contentsOf(h2), move.warnings], [['h2', 'h2', 'h2'], data, []])
  t.strictSame(
    (await client.services.list()).items.map(({ spec }) => spec),
    before,
  )
  t.match(await client.stacks.move('shop', 'h2'), { from: 'h2', files: { length: 0 } })
  const same = await client.stacks.deploy(projectIn(dir, { ...services, web: { ...services.web, environment: ['EDITION=2'] } }))
  t.strictSame(same.updated, [], 'the move is no change of the files')
  await client.stacks.deploy(projectIn(dir, services))
  t.strictSame(await nodesOf(client), ['h2', 'h2', 'h2'], 'a deploy on the old node')
  h1.isCaller = false
  await lose()
  const notes: string[] = []
  await client.stacks.rollback('shop', { to: 2, onProgress: (event) => event.type === 'note' && notes.push(event.text) })
  t.ok(notes.includes('shop runs in Compose mode on h2'))
  t.strictSame([await nodesOf(client), contentsOf(h2)], [['h2', 'h2', 'h2'], data])
})

t.test('a move is refused while data would stay behind, and overwrites no project file', async (t) => {
  const { client, h1, h2, dir } = await setUp(t, { web: services.web })
  for (const path of ['/srv/uploads/a', '/etc/tls/key']) h1.write(path, 'x')
  await client.stacks.deploy(
    projectIn(dir, { web: { ...base, volumes: [...services.web.volumes, '/srv/uploads:/uploads', '/etc/tls:/tls:ro'] } }),
  )
  await t.rejects(
    client.stacks.move('shop', 'h2'),
    rejected(/writes to the host path \/srv\/uploads, which stays on h1\n.*reads the host path \/etc\/tls, which h2 lacks/),
  )
  t.strictSame([await nodesOf(client), h2.read(`${dir}/web.conf`)], [['h1'], undefined])
  for (const path of ['/srv/uploads/a', '/etc/tls/key', `${dir}/web.conf`]) h2.write(path, 'own')
  const { files, warnings } = await client.stacks.move('shop', 'h2', { force: true })
  t.match(warnings, [/\/srv\/uploads, which stays on h1/, /h2 already has .*web.conf, which differs from that on h1/])
  t.strictSame([await nodesOf(client), files, h2.read(`${dir}/web.conf`)], [['h2'], [`${dir}/html`], 'own'])
  await t.rejects(client.stacks.move('other', 'h2'), { code: 'ERR_SKEIN_NOT_FOUND' })
})

t.test('project files are copied again after an interrupted copy', async (t) => {
  const { client, h2, dir } = await setUp(t, { web: services.web })
  h2.isFailing = true
  await t.rejects(client.stacks.move('shop', 'h2'), rejected(/html cannot be copied: .*crashed/))
  h2.write(`${dir}/html/index.html`, 'hel')
  h2.isFailing = false
  await client.stacks.move('shop', 'h2')
  t.strictSame([h2.read(`${dir}/html/index.html`), h2.read(`${dir}/html.skein-incomplete`)], ['hello', undefined])
})

t.test('a stack without volumes leaves a drained node, or a removed one when it is told to', async (t) => {
  const { client, h2, dir, lose } = await setUp(t, { web: services.web })
  await client.stacks.deploy(projectIn(freshDir(t), { idle: base }, 'bare'))
  await client.stacks.move('bare', 'h2')
  await client.nodes.drain('h1', { moveVolumes: true, wait: true })
  await runsOn(client, 'h2', 2)
  t.equal(h2.read(`${dir}/web.conf`), 'listen')
  await client.nodes.activate('h1')
  await client.stacks.move('bare', 'h1')
  await lose()
  t.match(await client.stacks.move('bare', 'h2'), { from: 'h1', to: 'h2' })
  t.strictSame(await nodesOf(client), ['h2', 'h2'])
})

t.test("a move and a drain warn about the containers' own files before they change anything", async (t) => {
  const { client } = await setUp(t)
  const onWarning = (text: string): void => {
    throw new Error(text)
  }
  await t.rejects(client.stacks.move('shop', 'h2', { onWarning }), /files outside volumes/)
  await t.rejects(client.nodes.drain('h1', { moveVolumes: true, onWarning }), /files outside volumes/)
  t.strictSame(await nodesOf(client), ['h1', 'h1', 'h1'])
})

t.test('a drain with moveVolumes moves the stack, except a service that has its own placement constraint', async (t) => {
  const agent = { ...base, deploy: { ...base.deploy, placement: { constraints: ['node.name == h1'] } } }
  const { client, h2, dir, data, contentsOf } = await setUp(t)
  await client.stacks.deploy(projectIn(dir, { ...services, agent }))
  await t.rejects(client.nodes.drain('h1', { moveVolumes: true }), { detail: { reason: 'stranded' }, message: /shop_agent/ })
  await client.nodes.drain('h1', { moveVolumes: true, wait: true, force: true })
  await runsOn(client, 'h2')
  t.strictSame([contentsOf(h2), h2.started.toSorted()], [data, ['shop_cache', 'shop_db', 'shop_web']])
})

t.test('a backup of a stack that is down holds its project files, or is incomplete', async (t) => {
  const { client, h1, dir, target } = await setUp(t)
  await client.stacks.remove('shop', { keepHistory: true })
  const { name, leftOut, projectFiles } = await client.backups.run(target)
  t.strictSame([leftOut, projectFiles], [[], [`${dir}/html`, `${dir}/web.conf`]])
  rmSync(h1.at(`${dir}/web.conf`))
  t.match((await client.backups.run(target)).leftOut, [{ mount: '/web.conf', why: /h1 lacks it/ }], 'nothing is left to save')
  truncateSync(h1.at(`${dir}/html/index.html`), 101 * 2 ** 20)
  await t.rejects(client.backups.run(target), { detail: { reason: 'backup-incomplete' }, message: /html.*the limit/ })
  truncateSync(h1.at(`${dir}/html/index.html`), 1)

  await client.stacks.deploy(projectIn(dir, services), { wait: false })
  rmSync(h1.at(`${dir}/web.conf`), { force: true, recursive: true })
  await client.rebuild.restoreVolume(`${dir}/web.conf`, { ...target, run: name })
  t.equal(h1.read(`${dir}/web.conf`), 'listen')
})

t.test('retention keeps the last backup with the project files of a stack that is down', async (t) => {
  const { client, h1, dir, target } = await setUp(t)
  const last = await client.backups.run(target)
  await client.stacks.remove('shop', { keepHistory: true })
  rmSync(h1.at(`${dir}/web.conf`))
  await client.backups.schedule({ ...target, cron: '* * * * * *', prune: false })
  const names = () => pass(5_000).then(async () => (await client.backups.list()).map(({ name }) => name))
  await eventually('more backups exist than the cluster records', async () => (await names()).length > 32)
  await client.backups.schedule({ ...target, cron: '*/20 * * * * *', prune: true, keep: { last: 1, daily: 0, weekly: 0 } })
  await eventually('retention has run', async () => (await names()).length <= 2)
  t.ok((await names()).includes(last.name))

  h1.write(`${dir}/web.conf`, '')
  await client.stacks.deploy(projectIn(dir, services))
  rmSync(h1.at(`${dir}/web.conf`))
  await client.rebuild.restoreVolume(`${dir}/web.conf`, { ...target, run: last.name })
  t.equal(h1.read(`${dir}/web.conf`), 'listen')
})

/** Deploys a project that has further files, and gives h1 the same ones. */
async function withComposeFiles(t: Test) {
  const made = await setUp(t)
  const { client, h1, dir } = made
  const project = projectIn(dir, { ...services, web: { ...services.web, env_file: ['env/web'] } })
  mkdirSync(`${dir}/env`)
  writeFileSync(`${dir}/env/web`, 'EDITION=1')
  await client.stacks.deploy(project)
  const saved = Object.fromEntries(
    ['compose.yaml', 'compose.override.yml', '.env', 'env/web'].map((name) => [`${dir}/${name}`, name]),
  )
  for (const [path, text] of Object.entries({ ...saved, [`${dir}/notes.txt`]: 'unrelated' })) h1.write(path, text)
  const filesOf = (host: FileHost) => Object.fromEntries(Object.keys(saved).map((path) => [path, host.read(path)]))
  return { ...made, saved, filesOf }
}

for (const isDown of [false, true])
  t.test(`a rebuild restores the Compose files and project files of a stack that is ${isDown ? 'down' : 'up'}`, async (t) => {
    const { client, target, data, saved, contentsOf, filesOf } = await withComposeFiles(t)
    if (isDown) await client.stacks.remove('shop', { keepHistory: true })
    const run = await client.backups.run(target)
    t.strictSame([run.composeFiles, run.warnings], [Object.keys(saved), []])
    const [dir, host] = [freshDir(t), new FileHost(t)]
    await restoreRun({ ...target, dir, name: 'new' })
    const peer = await startPeer(t, { dir, drivers: [host.driver()] })
    await peer.rebuild.restoreVolumes({ ...target, onWarning: (text) => t.fail(text) })
    t.strictSame([filesOf(host), contentsOf(host)], [saved, data])
    t.match(await peer.rebuild.status(), { waiting: 0 })
  })

t.test('a backup that cannot read the Compose files is incomplete', async (t) => {
  const { client, first, target, lose } = await setUp(t, { web: base })
  await first.stop()
  await t.rejects(client.backups.run(target), rejected(/incomplete: it lacks the Compose files of shop/))
  await lose()
  t.match((await client.backups.run(target)).warnings, ['the backup lacks the Compose files of shop: h1 is gone'])
})

t.test('a rebuild keeps the data of a survivor, and restores only what that has lost', async (t) => {
  const { client, h1, first, dir: project, target, data, contentsOf } = await setUp(t)
  await client.backups.run(target)
  await first.stop()
  const newer = { 'shop_db/rows': 'newer', [`${project}/web.conf`]: 'edited' }
  for (const [path, text] of Object.entries(newer)) h1.write(path, text)
  rmSync(h1.at(`${project}/cache`), { recursive: true })
  const dir = freshDir(t)
  await restoreRun({ ...target, dir, name: 'new' })
  const peer = await startPeer(t, { dir, drivers: [new FileHost(t).driver()] })
  await t.rejects(peer.rebuild.restoreVolumes({ ...target, keepOn: ['h1'] }), rejected(/h1 may have newer data/))
  await startPeer(t, { name: 'h1', dir: freshDir(t), join: await peer.invite('worker'), drivers: [h1.driver()] })
  const restored = await peer.rebuild.restoreVolumes({ ...target, nodes: 2, keepOn: ['h1'] })
  t.same(
    restored.map(({ name }) => name),
    [`${project}/cache@shop_cache.1`],
  )
  await runsOn(peer, 'h1')
  t.strictSame(contentsOf(h1), { ...data, ...newer })
})

t.test('Compose files follow a move and the loss of a node, but a deleted one does not return with a volume', async (t) => {
  const { client, h1, h2, dir, target, saved, filesOf, second, admin, enter } = await withComposeFiles(t)
  await client.backups.run(target)
  rmSync(h1.at(`${dir}/compose.override.yml`))
  await client.rebuild.restoreVolume('shop_db', target, { force: true })
  t.equal(h1.read(`${dir}/compose.override.yml`), undefined)
  await client.rebuild.restoreVolume(`${dir}/compose.override.yml`, target)
  await client.stacks.move('shop', 'h2')
  t.strictSame([filesOf(h2), h2.read(`${dir}/notes.txt`)], [saved, undefined])
  const h3 = new FileHost(t)
  await enter('h3', h3)
  await second.stop()
  await admin.nodes.remove('h2', { force: true })
  await client.rebuild.restoreVolume('shop_db', target, { to: 'h3', wait: false })
  t.strictSame(filesOf(h3), saved)
})

t.test('a restore under another name stops no task, and refuses a name that is in use', async (t) => {
  const { client, h1, h2, dir, target } = await setUp(t)
  await client.backups.run(target)
  h1.write('shop_db/rows', 'newer')
  const started = [...h1.started]
  const restore = (as: string, more = {}, name = 'shop_db') =>
    client.rebuild.restoreVolume(name, target, { as, to: 'h2', ...more })
  t.match(await restore('old_db'), { phase: 'done', volumes: ['old_db'] })
  await restore('old_cache', {}, `${dir}/cache`)
  t.strictSame(
    [h2.read('old_db/rows'), h2.read('old_cache/keys'), h1.read('shop_db/rows'), h1.started],
    ['order', 'key', 'newer', started],
  )
  const mounts = [{ type: 'volume', source: 'planned', target: '/data' } as const]
  await client.services.create({ name: 'idle', mode: { replicas: 0 }, task: { image: base.image, command: ['serve'], mounts } })
  for (const name of ['old_db', 'shop_db', 'planned']) await t.rejects(restore(name), { code: 'ERR_SKEIN_ALREADY_EXISTS' }, name)
  for (const call of [() => restore('/etc'), () => restore('free', { force: true }), () => restore('free', {}, `${dir}/html`)])
    await t.rejects(call(), { code: 'ERR_SKEIN_INVALID_OPTION' })
})

t.test('a backup skips the same data after compose down, until another service uses it', async (t) => {
  const skipping = { ...base, volumes: ['db:/db', './cache:/cache'], 'x-skein-backup': { volumes: { '/db': 'skip' } } }
  const { client, dir, target } = await setUp(t, { db: skipping })
  const saved = async () => (await client.backups.run(target)).volumes.toSorted()
  t.strictSame(await saved(), [`${dir}/cache@shop_db.1`])
  await client.stacks.remove('shop', { keepHistory: true })
  t.strictSame(await saved(), [`${dir}/cache@shop_db.1`])
  await t.rejects(client.stacks.move('shop', 'h2'), { code: 'ERR_SKEIN_NOT_FOUND', message: /shop is down.*skein compose up/ })
  const mounts = [{ type: 'volume', source: 'shop_db', target: '/data' } as const]
  await client.services.create({ name: 'heir', task: { image: base.image, command: ['serve'], mounts } }, { wait: true })
  t.strictSame(await saved(), [`${dir}/cache@shop_db.1`, 'shop_db'])
})

t.test('a backup after compose down holds skipped data whose dump command can no longer run', async (t) => {
  const dump = { command: 'pg_dumpall', file: 'dump.sql' }
  const db = { ...base, volumes: ['db:/db'], 'x-skein-backup': { volumes: { '/db': 'skip' } } }
  const dumper = { ...base, volumes: ['./dumps:/dumps'], 'x-skein-backup': { volumes: { '/dumps': dump } } }
  const both = {
    ...base,
    volumes: ['db:/db', './dumps:/dumps'],
    'x-skein-backup': { volumes: { '/db': 'skip', '/dumps': dump } },
  }
  for (const members of [{ db: both }, { db, dumper }]) {
    const { client, target } = await setUp(t, members)
    await client.stacks.remove('shop', { keepHistory: true })
    t.ok((await client.backups.run(target)).volumes.includes('shop_db'), Object.keys(members).join())
  }
})

t.test('a backup after compose down holds the data of a renamed service that no longer skips it', async (t) => {
  const db = { ...base, volumes: ['db:/db'] }
  const { client, dir, target } = await setUp(t, { trial: { ...db, 'x-skein-backup': { volumes: { '/db': 'skip' } } } })
  await client.stacks.remove('shop', { keepHistory: true })
  await client.stacks.deploy(projectIn(dir, { db }))
  await client.stacks.remove('shop', { keepHistory: true })
  t.strictSame((await client.backups.run(target)).volumes, ['shop_db'])
})

t.test(
  'a stack that has moved starts and rolls back, although another service has taken its host port on the former node',
  async (t) => {
    const web = { ...services.web, ports: ['8080:80'] }
    const { client, dir } = await setUp(t, { ...services, web })
    await client.stacks.deploy(projectIn(dir, { ...services, web: { ...web, environment: ['EDITION=2'] } }))
    await client.stacks.move('shop', 'h2')
    await client.stacks.stop('shop')
    const ports = [{ target: 80, published: 8080, mode: 'host' } as const]
    const [task, placement] = [{ image: base.image, command: ['serve'] }, { constraints: ['node.name == h1'] }]
    await client.services.create({ name: 'heir', task, ports, placement }, { wait: true })
    await t.resolves(client.stacks.start('shop'))
    await t.resolves(client.stacks.rollback('shop'))
  },
)

t.test('a service that only waits for a host port does not keep its holder from being deployed', async (t) => {
  const members = { web: { ...base, ports: ['8080:80'] } }
  const { client, dir } = await setUp(t, members)
  const on = (published: number) => ({
    name: 'edge',
    task: { image: base.image, command: ['serve'] },
    ports: [{ target: 80, published, mode: 'host' } as const],
    placement: { constraints: ['node.name == h1'] },
    update: { order: 'start-first', onFailure: 'pause' } as const,
  })
  await client.services.create(on(8081), { wait: true })
  await client.services.ensure(on(8080))
  await pass(5_000)
  await t.resolves(client.stacks.deploy(projectIn(dir, members)))
})

t.test('a node that is down keeps its stack, and a restore after its removal brings the stack along', async (t) => {
  const { client, h2, first, dir, data, target, contentsOf, lose } = await setUp(t)
  const run = await client.backups.run(target)
  t.strictSame([run.projectFiles, run.leftOut], [[`${dir}/html`, `${dir}/web.conf`], []])
  t.strictSame((await verifyBackup(target)).projectFiles, run.projectFiles)
  await first.stop()
  await eventually('h1 is down', async () => (await client.nodes.get('h1')).state === 'down')
  await t.rejects(client.stacks.move('shop', 'h2'), rejected(/h1 is down; bring it back/))
  await t.rejects(client.rebuild.restoreVolume('shop_db', target, { to: 'h2' }), rejected(/h1, which is down; bring it back/))
  await lose()
  t.match(await reasonOf(client, 'shop_web'), /h1 has left the cluster/)
  h2.write(`${dir}/web.conf`, 'newer')
  await client.rebuild.restoreVolume(`${dir}/cache`, target)
  await runsOn(client, 'h2', 2)
  t.strictSame(h2.started.toSorted(), ['shop_cache', 'shop_web'], 'each task waits for its own data')
  for (const name of ['shop_db', `${dir}/settings.ini`]) await client.rebuild.restoreVolume(name, target)
  await runsOn(client, 'h2')
  t.strictSame(contentsOf(h2), { ...data, [`${dir}/web.conf`]: 'newer' })
  await t.rejects(client.rebuild.restoreVolume(`${dir}/web.conf`, target, { force: true }), { code: 'ERR_SKEIN_ALREADY_EXISTS' })
  rmSync(h2.at(`${dir}/web.conf`))
  await client.rebuild.restoreVolume(`${dir}/web.conf`, target)
  t.strictSame(contentsOf(h2), data)
})

t.test('a deploy from a laptop uploads missing project files only after the node has changed', async (t) => {
  const members = { web: services.web }
  const { client, h1, h2, dir, lose } = await setUp(t, members)
  const laptop = freshDir(t)
  mkdirSync(join(laptop, 'html'))
  for (const name of ['html/index.html', 'web.conf']) writeFileSync(join(laptop, name), 'laptop')
  const mountsOf = async () => (await client.services.get('shop_web')).spec.task.mounts?.map(({ type }) => type)
  h1.isCaller = false
  rmSync(h1.at(`${dir}/html`), { recursive: true })
  t.match(await client.stacks.plan(projectIn(laptop, members)), { hasChanges: false })
  await lose()
  h2.write(`${dir}/web.conf`, 'own')
  await client.stacks.deploy(projectIn(laptop, members))
  t.strictSame([await nodesOf(client), await mountsOf()], [['h2'], ['files', 'bind']])
  t.match(await client.stacks.plan(projectIn(laptop, members)), { hasChanges: false })
})

t.test('a new machine with the old name gets no task until it has the project files', async (t) => {
  const { client, dir, enter, lose } = await setUp(t, { web: services.web })
  await lose()
  const again = new FileHost(t)
  await enter('h1', again)
  t.match(await reasonOf(client, 'shop_web'), /waits for its project files at .*html on h1/)
  for (const name of ['html/index.html', 'web.conf']) again.write(`${dir}/${name}`, 'cloned')
  await runsOn(client, 'h1', 1)
  t.strictSame(again.started, ['shop_web'])
})

for (const rehearse of [false, true])
  t.test(`a ${rehearse ? 'test restore' : 'rebuild'} under another name brings back every stack`, async (t) => {
    const { client, h1, dir, data, target, contentsOf } = await setUp(t)
    const site = freshDir(t)
    h1.write(`${site}/app.js`, 'code')
    await client.stacks.deploy(projectIn(freshDir(t), { idle: base }, 'bare'))
    await client.stacks.deploy(projectIn(site, { app: { ...base, volumes: ['.:/app:ro', './var/db:/db'] } }, 'site'))
    h1.write(`${site}/var/db/rows`, 'row')
    await client.backups.run(target)
    const [fresh, home] = [new FileHost(t), freshDir(t)]
    await restoreRun({ ...target, dir: home, name: 'new', rehearse })
    const peer = await startPeer(t, { dir: home, drivers: [fresh.driver()] })
    const restored = await peer.rebuild.restoreVolumes(target)
    t.ok(restored.some(({ name, to }) => name === `${dir}/html` && to === 'new'))
    t.match(await peer.rebuild.status(), { waiting: 0 })
    if (rehearse) t.strictSame(fresh.started, [])
    if (rehearse) await peer.rebuild.endRehearsal()
    await runsOn(peer, 'new', 5)
    t.strictSame([contentsOf(fresh), fresh.read(`${site}/app.js`), fresh.read(`${site}/var/db/rows`)], [data, 'code', 'row'])
  })

t.test('a project file that cannot be saved fails no backup, and its last backup stays until it is skipped', async (t) => {
  const { client, h1, dir, target } = await setUp(t, { web: services.web })
  const { name: lastFullBackup } = await client.backups.run(target)
  truncateSync(h1.at(`${dir}/html/index.html`), 101 * 2 ** 20)
  rmSync(h1.at(`${dir}/web.conf`))
  symlinkSync('html', h1.at(`${dir}/web.conf`))
  // `leftOut` lists what a backup lacks, and `cure` is the advice, which here names the last backup that has it.
  t.match((await client.backups.run(target)).leftOut, [
    { mount: '/html', why: /more than 100 MiB/, cure: lastFullBackup },
    { mount: '/web.conf', why: /symbolic link/ },
  ])
  const problems = async () => (await client.problems()).items.filter(({ kind }) => kind === 'backup').map(({ title }) => title)
  const runs = async () => (await listBackups({ url: target.url })).map(({ name }) => name)
  await client.backups.schedule({ ...target, cron: '*/5 * * * * *', keep: { last: 1, daily: 0, weekly: 0 } })
  await pass(170_000)
  await eventually('retention has run', async () => (await runs()).length === 2)
  t.strictSame([(await runs())[1], await problems()], [lastFullBackup, ['Backups miss /html, /web.conf of shop_web']])
  const skipped = { volumes: { '/html': 'skip', '/web.conf': 'skip' } }
  await client.stacks.deploy(projectIn(dir, { web: { ...services.web, 'x-skein-backup': skipped } }))
  await eventually('the last backup with those files is removed', async () => !(await runs()).includes(lastFullBackup))
  t.strictSame(await problems(), [])
})

t.test('a namespace reaches only the project files of its own stacks', async (t) => {
  const { admin, client, h2, dir, target } = await setUp(t, { web: services.web }, 'team')
  await admin.namespaces.create({ name: 'other', allow: ['host-paths'] })
  await admin.backups.run(target)
  await t.rejects(admin.namespace('other').stacks.move('shop', 'h2'), { code: 'ERR_SKEIN_NOT_FOUND' })
  await t.rejects(admin.namespace('other').rebuild.restoreVolume(`${dir}/html`, target), { code: 'ERR_SKEIN_NOT_FOUND' })
  await client.stacks.move('shop', 'h2')
  rmSync(h2.at(`${dir}/html`), { recursive: true })
  await client.stacks.deploy(projectIn(dir, { web: base }))
  await t.rejects(client.rebuild.restoreVolume(`${dir}/html`, target), { message: /mounts no project files at/ })
  t.equal(h2.read(`${dir}/html/index.html`), undefined)
})

t.test('a project that was copied while it was down does not write to its old directory', async (t) => {
  const members = { db: { ...base, volumes: ['./data:/data', './empty:/empty'] } }
  const { client, dir, h1 } = await setUp(t, members)
  const copy = freshDir(t)
  for (const each of [dir, copy]) {
    mkdirSync(join(each, 'data'), { recursive: true })
    writeFileSync(join(each, 'data/rows'), 'order')
    h1.write(join(each, 'data/rows'), 'order')
  }
  const sources = async () =>
    (await client.services.get('shop_db')).spec.task.mounts?.map((mount) => mount.type === 'bind' && mount.source)
  await client.stacks.remove('shop', { keepHistory: true })
  await t.rejects(client.stacks.deploy(projectIn(copy, members)), rejected(/has its data in .*\n.*rename or delete/))
  rmSync(join(dir, 'data'), { recursive: true })
  await client.stacks.deploy(projectIn(copy, members))
  t.strictSame(await sources(), [join(copy, 'data'), join(copy, 'empty')])
})

t.test("a spec can be passed in place of a service's name", async (t) => {
  const { client } = await setUp(t, { db: services.db })
  const { spec } = await client.services.get('shop_db')
  t.match(await client.services.get(spec as never), { name: 'shop_db' })
})

function listener() {
  const warned: string[] = []
  return { warned, onWarning: (text: string) => void warned.push(text) }
}

t.test('a stack does not move back to outdated project files, and a restart from their machine warns', async (t) => {
  const { client, h1, h2, dir } = await setUp(t, { web: services.web })
  const [{ warned, onWarning }, conf] = [listener(), `${dir}/web.conf`]
  writeFileSync(conf, 'listen')
  await client.stacks.restart('shop', { onWarning })
  t.strictSame(warned, [])
  await client.stacks.move('shop', 'h2')
  await client.stacks.restart('shop', { onWarning })
  t.match(warned, [/web.conf on h2, so edits on this machine have no effect/])
  h2.write(conf, 'edited')
  await t.rejects(client.stacks.move('shop', 'h1'), rejected(/h1 already has .*web.conf, which differs.*\n.*rename or delete/))
  await client.nodes.drain('h2', { moveVolumes: true, wait: true, force: true })
  await pass(10_000)
  t.strictSame([await nodesOf(client), h1.read(conf), h2.read(conf)], [[], 'listen', 'edited'], 'nor does a drain move it')
  await client.nodes.activate('h2')
  await runsOn(client, 'h2', 1)
  rmSync(h1.at(conf))
  await client.stacks.move('shop', 'h1')
  t.strictSame([await nodesOf(client), h1.read(conf)], [['h1'], 'edited'])
})

// The stack moves to h2, which is then lost. h1 still has the project file, and its data directory as a `replaced` copy.
// `volumes.bind` tells the cluster to use that directory again.
for (const way of ['move', 'restore', 'import'] as const)
  t.test(`after the loss of the new node, ${way} names what the old node has kept`, async (t) => {
    const { client, h1, second, dir, target } = await setUp(t, {
      web: { ...base, volumes: ['./cache:/cache', './web.conf:/web.conf:ro'] },
    })
    const [{ warned, onWarning }, cache] = [listener(), `${dir}/cache`]
    h1.write(`${cache}/keys`, 'saved')
    await client.backups.run(target)
    await pass(1_000)
    h1.write(`${cache}/keys`, 'newer')
    const archive = await buffer(client.volumes.export(cache))
    await client.stacks.move('shop', 'h2')
    await eventually('the old directory is kept', async () =>
      (await client.volumes.copies()).items.some(({ kind }) => kind === 'replaced'),
    )
    await second.stop()
    await client.nodes.remove('h2', { force: true })
    if (way === 'move') await client.stacks.move('shop', 'h1', { onWarning })
    if (way === 'restore')
      await t.rejects(
        client.rebuild.restoreVolume(cache, target, { onWarning }),
        /is newer than the last backup.*skein volume bind/,
      )
    if (way === 'import') {
      for (const { id } of (await client.volumes.copies()).items) await client.volumes.discard(id)
      await eventually('it is deleted', async () => (await client.volumes.copies()).items.length === 0)
      await client.volumes.import(cache, [archive], { onWarning })
    } else await client.volumes.bind(cache, 'h1')
    t.match(warned.join('\n'), /web.conf that h1 already has, which lacks any edits made on h2/)
    await runsOn(client, 'h1', 1)
    t.equal(h1.read(`${cache}/keys`), 'newer')
  })

t.test("a deleted app's directory leaves backups complete, and its last copy stays until it is removed", async (t) => {
  const { client, h1, first, dir, target } = await setUp(t, { cache: services.cache })
  const [cache, incomplete] = [`${dir}/cache`, rejected(/is incomplete: it lacks .*cache/)]
  h1.write(`${cache}/keys`, 'key')
  const last = await client.backups.run(target)
  await client.stacks.stop('shop')
  rmSync(h1.at(dir), { recursive: true })
  await t.rejects(client.backups.run(target), incomplete, 'a stopped service still needs it')
  await client.stacks.remove('shop', { keepHistory: true })
  await client.backups.schedule({ ...target, cron: '* * * * * *', prune: false })
  await eventually('more backups exist than the cluster records', () =>
    pass(5_000).then(async () => (await client.backups.list()).length > 32),
  )
  await client.backups.unschedule()
  t.match((await client.backups.run(target)).warnings, [`retention keeps its last copy, in the backup ${last.name}`])
  const schedule = () => client.backups.schedule({ ...target, cron: '*/20 * * * * *', keep: { last: 1, daily: 0, weekly: 0 } })
  const names = () => pass(3_000).then(async () => (await client.backups.list()).map(({ name }) => name))
  await schedule()
  await eventually('retention has run', async () => (await names()).length <= 2)
  t.ok((await names()).includes(last.name))
  await client.backups.unschedule()

  const env = { SKEIN_CONNECT: await client.invite('manager'), SKEIN_PASSPHRASE: target.passphrase }
  const deps = fakeDeps({ cwd: dir, env, clock, connect })
  t.equal(await runCommand(deps, `volume restore ./cache --from ${target.url}`), 0, deps.err())
  t.match([deps.err(), h1.read(`${cache}/keys`)], [`restored from the backup ${last.name}`, 'key'])

  rmSync(h1.at(dir), { recursive: true })
  await first.stop()
  await t.rejects(client.backups.run(target), incomplete, 'an unreachable node may still have it')
  await client.volumes.remove(cache, { force: true })
  await schedule()
  await eventually('its last copy goes', async () => !(await names()).includes(last.name))
})

t.test('the move command warns about files outside volumes before it asks for the move', async (t) => {
  const { client } = await startCluster(t, { managers: 1 })
  const deps = fakeDeps({ env: { SKEIN_CONNECT: await client.invite('manager') }, clock, connect })
  await runCommand(deps, 'stack move shop --to h2')
  t.match(deps.err(), /outside volumes.*deleted.*ERR_SKEIN_NOT_FOUND/s)
})

t.test('a partial deploy warns only about the ports of its own services', async (t) => {
  const { client, dir } = await setUp(t, { db: base })
  const project = projectIn(dir, { db: base, web: { ...base, ports: ['8080:80'] } })
  const warningsOf = async (service: string) =>
    JSON.stringify((await client.stacks.plan(project, { services: [service] })).warnings)
  t.match(await warningsOf('web'), /bypasses ufw/)
  t.notMatch(await warningsOf('db'), /bypasses ufw/)
})
