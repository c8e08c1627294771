/**
 * Tests namespace isolation on real Docker engines, in a sandbox (the lab). Two tenants run examples/shop on the same two hosts,
 * 10.99.0.1 and 10.99.0.2. Neither may reach the other's DNS names, addresses, data or images.
 */
import '../../support/short-watch.js'
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import t from 'tap'
import { parse } from 'yaml'
import { type Cluster, connect, type ServiceSpec } from '../../../lib/index.js'
import { imagesBlocker, publishImages } from '../../simulation/drill/images/index.js'
import { projectDir } from '../../simulation/drill/site/software.js'
import { enterLab, eventually, type TestEngine } from '../../support/engine.js'
import { publish } from '../../support/engine-cli.js'
import { upInLab } from '../../support/lab-peer.js'

const lab = await enterLab()
t.setTimeout(600_000)
const needs = { skip: imagesBlocker() ?? false, timeout: 500_000 }
const login = { username: 'north', password: 'pass' }
const [publicRegistry, privateRegistry, one, two] = await Promise.all([
  lab.startRegistry(),
  lab.startRegistry({ user: login.username, password: login.password }),
  lab.addMachine().startEngine(),
  lab.addMachine().startEngine(),
])
const engines = { one, two }
const manager = await upInLab(one, 'one')
const worker = await upInLab(two, 'two', ['--join', manager.invite?.worker ?? ''])
const admin = await connect(manager.invite?.manager ?? '')
t.teardown(async () => {
  await admin.stop()
  await Promise.all([manager.end('SIGKILL'), worker.end('SIGKILL')])
})
const tenant = async (name: string): Promise<Cluster> => {
  await admin.namespaces.create({ name, hosts: [`${name}.test`] })
  return admin.namespace(name)
}
const [north, south] = [await tenant('north'), await tenant('south')]
const busybox = `${publicRegistry.address}/busybox:1`
await one.importBusybox(busybox)
await publish(one, busybox)

async function sh(cluster: Cluster, service: string, script: string): Promise<string> {
  const output: Uint8Array[] = []
  await cluster.tasks.exec(service, ['sh', '-c', script], { onOutput: (_stream, data) => void output.push(data) })
  return Buffer.concat(output).toString().trim()
}

/** The targets, each `HOST PORT`, that accept a connection from the service's container. */
async function reachedBy(cluster: Cluster, service: string, targets: readonly string[]): Promise<readonly string[]> {
  const tries = targets.map((target) => `(nc -w 2 ${target} -e true 2>/dev/null && echo ${target}) &`)
  const reached = (await sh(cluster, service, `${tries.join(' ')} wait`)).split('\n')
  return targets.filter((target) => reached.includes(target))
}

async function addressesOf({ docker }: TestEngine, namespace: string | undefined, service: string): Promise<readonly string[]> {
  return (await docker.listContainers({ filters: { label: [`skein.service.name=${service}`] } }))
    .filter(({ Labels }) => Labels['skein.namespace'] === namespace)
    .flatMap(({ NetworkSettings }) => Object.values(NetworkSettings.Networks).map(({ IPAddress }) => IPAddress))
}

const onOne = { constraints: ['node.name==one'] }
const serving = (name: string, task: Partial<ServiceSpec['task']>): ServiceSpec => ({
  name,
  placement: onOne,
  task: { image: busybox, command: ['httpd', '-f', '-p', '5432', '-h', '/etc'], stopSignal: 'SIGKILL', ...task },
})

t.test("neither tenant reaches the other's database, by name or by address", needs, async (t) => {
  const app = await (await publishImages(publicRegistry.address, lab.dir())).release('1', 'good')
  const dir = lab.dir()
  cpSync(join(projectDir, 'examples', 'shop'), dir, { recursive: true })
  mkdirSync(join(dir, 'secrets'), { recursive: true })
  for (const name of ['db_password', 'receipt_key']) writeFileSync(join(dir, 'secrets', name), name)
  const { services, ...rest } = parse(readFileSync(join(dir, 'compose.yaml'), 'utf8'))
  const place = (service: { image: string }, node: string, more: object = {}) => ({
    ...service,
    image: `${publicRegistry.address}/library/${service.image}`,
    deploy: { placement: { constraints: [`node.name==${node}`] } },
    ...more,
  })
  // Each app shares its host with the other tenant's database.
  const deploy = (cluster: Cluster, name: string, appNode: string, dbNode: string) => {
    const file = join(dir, `${name}.json`)
    const shop = {
      web: place(services.web, appNode, { 'x-skein-routes': [{ host: `${name}.test`, port: 80 }] }),
      app: place(services.app, appNode, { image: app, build: undefined }),
      db: place(services.db, dbNode),
      cache: place(services.cache, dbNode, { volumes: [] }),
    }
    writeFileSync(file, JSON.stringify({ ...rest, services: shop }))
    return cluster.stacks.deploy({ file })
  }
  await Promise.all([
    deploy(north, 'north', 'one', 'two'),
    deploy(south, 'south', 'two', 'one'),
    admin.services.create(serving('ledger', {}), { wait: true }),
    admin.services.create(
      { ...serving('tool', {}), task: { command: ['busybox', 'httpd', '-f', '-p', '8099'] } },
      { wait: true },
    ),
  ])
  const outside = createServer((_request, response) => response.end()).listen(8098, lab.here.address)
  await once(outside.unref(), 'listening')

  const sql = (cluster: Cluster, query: string) => sh(cluster, 'shop_db', `psql -U shop -tAc "${query}"`)
  await sql(north, 'create table only_north ()')
  t.equal(await sql(south, "select count(*) from pg_tables where tablename = 'only_north'"), '0')
  // Each row is: the calling tenant, the other tenant, the other's name, and the host of both the caller's app and the other's
  // database.
  for (const [cluster, other, name, host] of [
    [north, south, 'south', 'one'],
    [south, north, 'north', 'two'],
  ] as const) {
    const engine = engines[host]
    const resolved = (from: Cluster, service: string) =>
      sh(from, service, `nslookup -type=a db | awk '/^Address/ { a = $2 } END { print a }'`)
    // What `db` resolves to for the caller, and for the other tenant.
    const [own, virtual] = [await resolved(cluster, 'shop_app'), await resolved(other, 'shop_cache')]
    const [container = ''] = await addressesOf(engine, name, 'shop_db')
    const [ledger = ''] = await addressesOf(one, undefined, 'ledger')
    t.match([own, virtual, container, ledger].join(' '), /^(?:[\d.]{7,15} ?){4}$/)
    const database = [`${virtual} 5432`, `${container} 5432`]
    t.strictSame(await reachedBy(other, 'shop_cache', database), database, 'its own tenant reaches it there')
    // Port 80 is the nodes' HTTP proxy, 7946 is the peer's own port, and 8098 is a server outside the cluster.
    const allowed = ['db 5432', `${own} 5432`, '10.99.0.1 80', '10.99.0.2 80', '10.99.0.1 7946', `${lab.here.address} 8098`]
    // `ledger`, and the host process on port 8099, belong to the namespace `default`.
    const blocked = [...database, `db.shop.${name} 5432`, 'ledger 5432', `${ledger} 5432`, '10.99.0.1 8099']
    t.strictSame(await reachedBy(cluster, 'shop_app', [...allowed, ...blocked]), allowed)
    t.match(await sh(cluster, 'shop_app', `wget -qO- --header 'Host: ${name}.test' http://10.99.0.1/`), /<title>/)
    t.match((await cluster.volumes.list()).items, { length: 1, 0: { name: 'shop_db-data', services: ['shop_db'] } })
    t.match((await cluster.services.endpoints('shop_db')).items, { length: 1 })
  }
  const [southDb] = await addressesOf(one, 'south', 'shop_db')
  t.strictSame(await reachedBy(admin, 'ledger', ['10.99.0.1 8099', 'shop_db 5432', `${southDb} 5432`]), ['10.99.0.1 8099'])
  t.strictSame((await admin.volumes.list()).items, [])
  for (const client of [north, admin])
    t.match(await client.why('http://north.test/'), { steps: [{}, {}, { text: /goes to service shop_web/ }] })
  t.notMatch(JSON.stringify((await north.why('http://south.test/')).steps), /shop_web/)
})

t.test("a tenant's containers and builds reach a metadata service only if the namespace allows it", async (t) => {
  // The lab has no route to the outside, so the address can only lead to this mock.
  const address = '169.254.169.254'
  execFileSync('ip', ['addr', 'add', `${address}/32`, 'dev', 'lab'])
  for (const machine of ['m1', 'm2']) execFileSync('ip', ['-n', machine, 'route', 'add', address, 'dev', 'eth0'])
  const mock = createServer((_request, response) => response.end()).listen(8169, address)
  t.teardown(() => void mock.close())
  await once(mock, 'listening')
  const west = await tenant('west')
  await west.services.create(serving('probe', {}), { wait: true })
  const target = `${address} 8169`
  const build = (command: string) =>
    west.images.build({ image: 'probe', context: { Dockerfile: `FROM ${busybox}\nRUN ${command} -w 1 ${target} -e true` } })
  t.strictSame(await reachedBy(west, 'probe', [target]), [])
  await t.resolves(build('! nc'))
  await admin.namespaces.update('west', { blockMetadata: false })
  await eventually('the container reaches it', async () => (await reachedBy(west, 'probe', [target])).length === 1)
  await t.resolves(build('nc'))
  await west.services.remove('probe', { wait: true })
})

t.test('a tenant runs and builds on only the images that it built or may pull', { timeout: 300_000 }, async (t) => {
  const secret = `${privateRegistry.address}/secret:1`
  await one.importBusybox(secret, { files: { '/etc/owner': 'north' } })
  const digest = await publish(one, secret, login)
  await one.importBusybox('local:1')
  await north.registries.login({ registry: privateRegistry.address, ...login })
  t.strictSame([(await south.registries.list()).items, (await admin.registries.list()).items], [[], []])
  await north.services.create(serving('pulled', { image: secret }), { wait: true })

  const build = (cluster: Cluster, image: string, ...lines: string[]) =>
    cluster.images.build({ image, context: { Dockerfile: lines.join('\n') } })
  const localId = async () => (await one.docker.getImage('local:1').inspect()).Id
  const before = await localId()
  const [neighbour] = await addressesOf(one, 'north', 'pulled')
  const fetchRegistry = `RUN --mount=type=cache,target=/c nc -w 2 ${publicRegistry.address.replace(':', ' ')} -e true && ! nc -w 1 ${neighbour} 5432 -e true`
  await build(
    north,
    'local:1',
    `FROM ${secret} AS base`,
    `FROM ${busybox}`,
    'COPY --from=base /etc/owner /etc/built',
    'COPY . /context',
    fetchRegistry,
  )
  t.equal(await localId(), before, 'the build does not replace the image that the default namespace has under this tag')
  await north.services.create(serving('built', { image: 'local:1' }), { wait: true })
  t.equal(await sh(north, 'built', 'cat /etc/built; echo; ls -A /context'), 'north\nDockerfile')
  const pushed = await build(north, `${privateRegistry.address}/own:1`, 'FROM local:1', 'ENV A=1')
  t.match(pushed, { isPushed: true })
  await t.rejects(one.docker.getImage(`${privateRegistry.address}/own:1`).inspect(), /no such image/i)

  // The reference to north's built image, which south then puts in a spec of its own.
  const pin = (await north.services.get('built')).spec.task.localImage
  const { Id } = await one.docker.getImage(`${privateRegistry.address}/secret@${digest}`).inspect()
  const stolen = serving('stolen', { image: 'local:1', ...(pin && { localImage: pin }) })
  await t.rejects(south.services.create(stolen), { message: /was not sent to this namespace/ })
  // Further ways to name an image that is on the engine, but that south may not use.
  const foreign = [
    { image: secret },
    { image: `${secret}@${digest}` },
    { image: `${publicRegistry.address}/busybox@${Id}` },
    { image: pushed.image },
    { image: 'local:1', localImage: { name: 'local:1', ids: { one: before } } },
  ]
  for (const [at, task] of foreign.entries())
    await south.services.create({ ...serving(`s${at}`, task), restart: { when: 'none' } })
  const ends = await eventually('the tasks have ended or run', async () => {
    const tasks = (await south.tasks.list()).items.filter(({ name }) => /^s\d/.test(name))
    return tasks.length >= foreign.length && tasks.every(({ observed }) => ['rejected', 'running'].includes(observed)) && tasks
  })
  for (const task of ends) t.match(task, { observed: 'rejected', why: /^image \S+: (?:access denied|not found)/ })
  for (const line of [`FROM ${secret}`, `FROM ${busybox}\nCOPY --from=${secret}@${digest} /etc/owner /`])
    await t.rejects(build(south, 'copy', line), { message: /was not pulled: access denied/ })

  await privateRegistry.stop()
  await north.services.scale('pulled', 2, { wait: true })
  t.equal((await addressesOf(one, 'north', 'pulled')).length, 2, 'a further task needs no registry')
})

t.test(
  'a later namespace of the same name inherits no data, and an external volume is its own if it has one',
  { timeout: 300_000 },
  async (t) => {
    const mounts = [{ type: 'volume', source: 'data', target: '/data' }] as const
    await one.docker.createVolume({ Name: 'data' })
    const first = await tenant('east')
    await first.services.create(serving('store', { mounts }), { wait: true })
    const [{ copies: [copy] = [] } = {}] = (await first.volumes.list()).items
    const engineName = /volumes\/([^/]+)\/_data/.exec(copy?.mountpoint ?? '')?.[1] ?? ''
    t.match(engineName, /^skein-ns\.east\.\w+\.data$/)
    for (const cluster of [south, admin])
      for (const name of ['data', engineName]) await t.rejects(cluster.volumes.remove(name), { code: 'ERR_SKEIN_NOT_FOUND' })
    await first.services.remove('store', { wait: true })
    await eventually('the tasks are gone', async () => (await first.tasks.list()).items.length === 0)
    await t.rejects(admin.namespaces.remove('east'), { message: /volumes: data\)/ })
    await first.volumes.remove('data')
    await admin.namespaces.remove('east')

    // A node that was away still has the volume.
    await one.docker.createVolume({ Name: engineName })
    const { Mountpoint } = await one.docker.getVolume(engineName).inspect()
    writeFileSync(join(Mountpoint, 'old'), '')
    const second = await tenant('east')
    await second.services.create(serving('store', { mounts }), { wait: true })
    t.equal(await sh(second, 'store', 'ls /data'), '')

    writeFileSync(join((await one.docker.getVolume('data').inspect()).Mountpoint, 'foreign'), '')
    const file = join(lab.dir(), 'compose.json')
    const reader = {
      image: busybox,
      command: 'sleep 1000',
      stop_signal: 'SIGKILL',
      volumes: ['data:/data'],
      deploy: { placement: onOne },
    }
    writeFileSync(file, JSON.stringify({ name: 'old', services: { reader }, volumes: { data: { external: true } } }))
    // This permission lets a namespace mount Docker volumes that it does not own.
    await admin.namespaces.update('south', { allow: ['foreign-volumes'] })
    await Promise.all([second, south].map((cluster) => cluster.stacks.deploy({ file })))
    t.strictSame([await sh(second, 'old_reader', 'ls /data'), await sh(south, 'old_reader', 'ls /data')], ['', 'foreign'])
  },
)
