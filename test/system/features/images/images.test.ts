/**
 * Tests registry credentials, image pulls, builds, pruning and mounts. The cluster has a manager without Docker, two workers with
 * real engines, and a private registry, all in a sandbox (the lab). The tests build on each other.
 */
import '../../../support/short-watch.js'
import { execFile } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { existsSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { type AddressInfo, connect, createServer } from 'node:net'
import { join } from 'node:path'
import { pipeline } from 'node:stream'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { createPeer, dockerDriver, type ServiceSpec, type Task } from '../../../../lib/index.js'
import { enterLab, eventually, type TestEngine } from '../../../support/engine.js'

const lab = await enterLab()
t.setTimeout(600_000)

const password = 'pä55>>>word???'
const [one, two, registry] = await Promise.all([
  lab.startEngine(),
  lab.addMachine().startEngine(),
  lab.startRegistry({ user: 'ci', password }),
])
await one.importBusybox('base:1')
const dir = lab.dir()
const manager = await createPeer({ name: 'm', dir: join(dir, 'm'), listen: '127.0.0.1:0' })
/** The nodes that received the password, in any kind of call. */
const nodesWithPassword = new Set<string>()
const first = await startWorker('one', one)
const second = await startWorker('two', two)
t.teardown(async () => {
  for (const peer of [first, second, manager]) await peer.stop()
})
const { services, volumes, images, nodes } = manager
const app = `${registry.address}/team/app:latest`

/**
 * Starts a worker whose driver is spied on. The node is added to `nodesWithPassword` if the password appears in a call to its
 * image store, or in credentials that the store requests.
 */
async function startWorker(name: string, { socket }: TestEngine) {
  const driver = dockerDriver({ socket })
  const store = driver.store as NonNullable<typeof driver.store>
  const seen = <T>(value: T): T => {
    if (JSON.stringify(value ?? '', (key, part: unknown) => (key === 'data' ? '' : part)).includes(password))
      nodesWithPassword.add(name)
    return value
  }
  const calls = Object.entries(store.calls).map(([method, call]) => [
    method,
    (params: never, signal: AbortSignal) => call(seen(params), signal),
  ])
  const spied: typeof store = {
    calls: Object.fromEntries(calls),
    connect: (host) => store.connect({ ...host, credentials: (image, signal) => host.credentials(image, signal).then(seen) }),
  }
  const drivers = [{ ...driver, store: spied }]
  return await createPeer({ name, dir: join(dir, name), listen: '127.0.0.1:0', join: await manager.invite('worker'), drivers })
}

function skein(line: string, input = ''): Promise<{ code: unknown; text: string }> {
  const main = fileURLToPath(new URL('../../../../npm/cli.js', import.meta.url))
  return new Promise((resolve) => {
    const args = [main, '--dir', join(dir, 'm'), ...line.split(' ')]
    execFile(process.execPath, args, (error, out, err) => resolve({ code: error?.code ?? 0, text: out + err })).stdin?.end(input)
  })
}

/** A service whose tasks print the output of `script`, and then sleep. */
function specOf(name: string, task: ServiceSpec['task'], script = 'cat /version', more: Partial<ServiceSpec> = {}): ServiceSpec {
  const command = ['sh', '-c', `echo "$(${script})"; exec sleep 1000`]
  // A container without a network namespace is the cheapest to start.
  return { name, task: { command, stopSignal: 'SIGKILL', container: { networkMode: 'host' }, ...task }, ...more }
}

const on = ({ id }: { readonly id: string }) => ({ placement: { constraints: [`node.id == ${id}`] } })

function tasksIn(state: Task['observed'], service: string, count = 1, reason = /^/): Promise<Task[]> {
  return eventually(`${count} tasks of ${service} are ${state}`, async () => {
    const found = (await manager.tasks.list({ service })).items.filter(
      (task) => task.observed === state && task.current && reason.test(task.why),
    )
    return found.length >= count && found
  })
}

/** The first line that each running task printed, by slot. */
async function printed(service: string, count = 1): Promise<string[]> {
  const firstLine = async ({ id }: Task): Promise<string> => {
    for await (const { text } of manager.tasks.logs(id, { follow: true })) return text
    return ''
  }
  return await Promise.all((await tasksIn('running', service, count)).map(firstLine))
}

/** Creates a service that cannot start, and returns why its task was rejected. */
async function rejection(spec: ServiceSpec): Promise<string | undefined> {
  await services.create(spec)
  const [task] = await tasksIn('rejected', spec.name)
  await services.remove(spec.name, { wait: true })
  return task?.why
}

/** Builds on the first worker, the only one that has the base image. */
async function build(image: string, version: string | Buffer, dockerfileInline = 'FROM base:1\nCOPY . /') {
  const context = lab.dir()
  writeFileSync(join(context, 'version'), version)
  await nodes.pause('two')
  return await images.build({ context, image, dockerfileInline }).finally(() => nodes.activate('two'))
}

const hasImage = ({ docker }: TestEngine, image: string): Promise<boolean> =>
  docker
    .getImage(image)
    .inspect()
    .then(Boolean, () => false)

t.test('without credentials, a failed pull or push names the registry and the login command', async (t) => {
  const hint = new RegExp(`access denied.*skein registry login ${registry.address}`)
  t.match(await rejection(specOf('denied', { image: app })), hint)
  await t.rejects(build(app, 'v1'), hint)
})

t.test('a login is checked with the registry', async (t) => {
  const login = `registry login ${registry.address} -u ci --password-stdin`
  t.match(await skein(login, 'wrong\n'), { code: 1, text: /rejected the credentials of ci/ })
  t.same((await manager.registries.list()).items, [])
  t.same(await skein(login, `${password}\n`), { code: 0, text: `the cluster is logged in to ${registry.address} as ci\n` })
  t.notMatch((await skein('registry ls --format json')).text, password)
})

t.test('replicas keep the digest of the deploy when the tag moves, and only a node that pulls gets the password', async (t) => {
  const v1 = await build(app, 'v1')
  t.match(v1, { isPushed: true, nodeName: 'one', image: /:latest@sha256:/ })
  nodesWithPassword.clear()
  t.equal((await services.create(specOf('web', { image: app }, undefined, { mode: { replicas: 2 } }))).spec.task.image, v1.image)
  t.same(await printed('web', 2), ['v1', 'v1'])
  t.same([...nodesWithPassword], ['two'], 'the builder has the image already')
  const v2 = await build(app, 'v2')
  await services.scale('web', 3)
  t.same(await printed('web', 3), ['v1', 'v1', 'v1'])
  // The table shows only the first 12 of the digest's 64 digits.
  t.match((await skein('service ps web')).text, v1.image.slice(0, -52))
  await services.scale('web', 1)
  await services.update('web', () => specOf('web', { image: app }))
  t.same(await printed('web'), ['v2'])
  await t.rejects(
    services.update('web', () => specOf('web', { image: `${app}x` })),
    /web was not changed.*not found/,
  )

  const other = await build(`${app}-other`, 'other')
  await services.create(specOf('other', { image: other.image }, undefined, on(second)))
  await tasksIn('running', 'other')
  await services.remove('other')
  await eventually('the unneeded image is removed', async () => !(await hasImage(two, other.image)))
  t.ok(await hasImage(two, v1.image), 'the previous version keeps its image')
  await services.remove('web')
  await eventually('the second engine is empty', async () => (await two.images()).length === 0)
  await eventually(
    'the built images are removed',
    async () => !(await hasImage(one, v1.image)) && !(await hasImage(one, v2.image)),
  )
  t.ok(await hasImage(one, 'base:1'), 'an imported image stays')
})

t.test('a slow pull reports its progress', async (t) => {
  await build(`${app}-large`, randomBytes(3_000_000))
  const [host = '', port] = registry.address.split(':')
  let isThrottled = true
  const throttle = async function* (chunks: AsyncIterable<Buffer>) {
    for await (const chunk of chunks) yield isThrottled ? await sleep(chunk.length / 300, chunk) : chunk
  }
  const proxy = createServer((socket) => {
    const upstream = socket.pipe(connect(Number(port), host))
    pipeline(throttle(upstream), socket, () => upstream.destroy())
  })
  await once(proxy.listen(0, host), 'listening')
  t.teardown(() => proxy.close())
  const slow = `${host}:${(proxy.address() as AddressInfo).port}`
  await manager.registries.login({ registry: slow, username: 'ci', password })
  await services.create(specOf('large', { image: `${slow}/team/app:latest-large` }, 'wc -c </version', on(second)))
  await tasksIn('preparing', 'large', 1, /^pulling .*MB downloaded/)
  isThrottled = false
  t.same(await printed('large'), ['3000000'])
  await services.remove('large')
})

t.test('invalid input fails with the reason', async (t) => {
  await t.rejects(services.create(specOf('missing', { image: `${app}x` }), { wait: true }), /on (one|two).*not found in 10\.99/)
  await services.remove('missing')
  await t.rejects(services.create(specOf('upper', { image: 'Upper' })), { code: 'ERR_SKEIN_INVALID_SPEC' })
  await t.rejects(build('broken', '', 'FROM base:1\nRUN exit 7'), /building broken on one.*exit code: 7/)
  await t.rejects(build('broken', '', 'NONSENSE'), /unknown instruction/i)
  t.match(await rejection(specOf('alien', { image: 'base:1', container: { platform: 'linux/s390x' } })), /wrong platform/)
  const mounts = [
    { type: 'bind', source: '/no/such', target: '/x' },
    { type: 'volume', source: 'unused', target: '/y' },
  ] as const
  t.match(await rejection(specOf('bind', { image: 'base:1', mounts })), /does not exist: \/no\/such/)
  t.same((await volumes.list()).items, [])
})

t.test('a built image runs on every node without a registry, and a rebuild takes effect only with a deploy', async (t) => {
  await registry.stop()
  t.match(await build('homemade', 'a'), { isPushed: false, stored: /^sha256:/ })
  const spec = specOf('local', { image: 'homemade' }, 'cat /version /.dockerfile* 2>/dev/null')
  await services.create(spec)
  t.equal((await services.update('local', () => spec)).specVersion, 1)
  await build('homemade', 'b')
  await services.scale('local', 2)
  t.same(await printed('local', 2), ['a', 'a'])
  t.same((await manager.tasks.list({ service: 'local' })).items.map(({ nodeName }) => nodeName).sort(), ['one', 'two'])
  await services.update('local', () => spec)
  t.same(await printed('local'), ['b'])
  await services.remove('local')
  // With containerd's store, the Hub was asked whether it has the digest of the imported base image.
  const requested = (await one.hasContainerdStore()) ? /registry-1\.docker\.io.*homemade/ : 'registry-1.docker.io'
  t.notMatch(readFileSync(join(one.dir, 'log'), 'utf8'), requested)
})

t.test('bind mounts, tmpfs, anonymous volumes and templates reach the container', async (t) => {
  await two.importBusybox('base:1')
  const source = lab.dir()
  mkdirSync(join(source, '1'))
  writeFileSync(join(source, '1/file'), 'bound')
  const mounts = [
    { type: 'bind', source: `${source}/{{.Task.Slot}}`, target: '/in', readOnly: true },
    { type: 'bind', source: `${source}/new`, target: '/out', createSource: true },
    { type: 'tmpfs', target: '/mem', sizeBytes: 2 ** 20, mode: 0o750 },
    { type: 'volume', target: '/scratch' },
    { type: 'volume', source: 'shared', target: '/nfs', driverOptions: { type: 'tmpfs', device: 'tmpfs' } },
  ] as const
  const container = { hostname: '{{index .Service.Labels "tier"}}-{{.Task.Slot}}-{{.Node.Platform.OS}}' }
  const script =
    'touch /out/made; echo $(hostname; cat /in/file; echo; touch /in/x 2>/dev/null || echo ro; grep -w /mem /proc/mounts)'
  await services.create(specOf('mounts', { image: 'base:1', mounts, container }, script, { labels: { tier: 'db' } }))
  t.match(await printed('mounts'), [/^db-1-linux bound ro tmpfs .*size=1024k,mode=750/])
  t.ok(existsSync(join(source, 'new/made')))
  // Each entry is a volume's name, and whether skein ties it to one node. A host directory is listed as `PATH@REPLICA`.
  t.same(
    (await volumes.list()).items.map(({ name, node }) => [name, node !== undefined]),
    [
      [`${source}/new@mounts.1`, true],
      ['shared', false],
    ],
  )
  await services.remove('mounts', { wait: true })
  await volumes.remove('shared')
  await volumes.remove(`${source}/new`)
  t.ok(existsSync(join(source, 'new/made')), 'removing a host directory from the volume list keeps its files')
})

t.test('each replica runs on the node that has its volume, even a volume that existed before', async (t) => {
  await two.docker.createVolume({ Name: 'data-1' })
  await two.docker.createVolume({ Name: 'foreign' })
  const mounts = [{ type: 'volume', source: 'data-{{.Task.Slot}}', target: '/data' }] as const
  // Each start appends an x to a file in the volume, and prints the file.
  const spec = specOf('db', { image: 'base:1', mounts }, 'printf x >>/data/starts; cat /data/starts', { mode: { replicas: 2 } })
  await services.create(spec)
  t.same(await printed('db', 2), ['x', 'x'])
  t.match((await skein('volume ls')).text, /data-1 +local +two +db .*\ndata-2 +local +one +db .*\n$/)
  await t.rejects(volumes.remove('data-2'), /is used by db/)
  await t.rejects(volumes.remove('foreign'), { code: 'ERR_SKEIN_NOT_FOUND' })
  await services.remove('db', { wait: true })
  await services.create(spec)
  t.same(await printed('db', 2), ['xx', 'xx'])

  await second.stop()
  await tasksIn('pending', 'db', 1, /volume data-1, which is on two.*down/)
  await t.rejects(volumes.remove('data-1'), /two, which is down/)
  t.match(await skein('volume rm --force data-1'), { code: 0 })
  t.same(await printed('db', 2), ['x', 'xx'])
  await services.remove('db', { wait: true })
  t.match(await skein('volume rm data-1 data-2'), { code: 0 })
  t.same(await one.leftovers(), [])
  t.same((await two.leftovers()).sort(), ['volume data-1', 'volume foreign'])
})

t.test('no file of a peer and no log of an engine holds the password', async (t) => {
  const files = readdirSync(dir, { recursive: true, encoding: 'utf8' }).map((name) => join(dir, name))
  const holds = (file: string): boolean =>
    statSync(file, { throwIfNoEntry: false })?.isFile() === true && readFileSync(file).includes(password)
  t.same([...files, join(one.dir, 'log'), join(two.dir, 'log')].filter(holds), [])
})
