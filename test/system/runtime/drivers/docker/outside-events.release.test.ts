/**
 * Tests how a peer copes with events outside its control: Docker prunes, user logouts, crashes, and image layers that the engine
 * skips or compresses. It uses a real Docker engine in a sandbox (the lab), which has its own /dev/shm.
 */
import { execFileSync, spawnSync } from 'node:child_process'
import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { PassThrough } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import t from 'tap'
import { connect, createPeer, dockerDriver } from '../../../../../lib/index.js'
import { plainTask } from '../../../../../lib/lab/testing/plain-task.js'
import { unusableDirError } from '../../../../../lib/peer/directory/state-dir.js'
import { decompressorFor } from '../../../../../lib/runtime/drivers/docker/images/layer-compression.js'
import { PayloadFiles } from '../../../../../lib/runtime/drivers/docker/payload-files.js'
import { TaskFiles } from '../../../../../lib/runtime/drivers/process/task-files.js'
import { enterLab, eventually } from '../../../../support/engine.js'
import { cliOf, publish, runIn } from '../../../../support/engine-cli.js'
import { cliFile, upInLab } from '../../../../support/lab-peer.js'

const lab = await enterLab()
t.setTimeout(400_000)
const engine = await lab.startEngine()
await engine.importBusybox()
const { signal } = new AbortController()
/** One secret, as a driver receives it with a task. */
const payloads = () => ({ secrets: new Map([['key', Buffer.from('hush')]]), configs: new Map() })
const update = { monitorMs: 0 }
const idle = { command: ['sleep', '1000'], stopGraceMs: 0 }

/** Empties /dev/shm, as systemd-logind does with a user's files at logout. */
function logOut(): void {
  for (const name of readdirSync('/dev/shm')) rmSync(join('/dev/shm', name), { recursive: true })
}

t.test('the secret files of a process task are recreated after each logout', async (t) => {
  // `TaskFiles` keeps tasks' secrets in a directory in /dev/shm that is named after its first argument. `a` is a task id.
  const files = new TaskFiles('mark', undefined)
  files.write('a', payloads())
  const file = join(files.dirOf('a', 'secrets'), 'key')
  for (const round of ['first', 'second']) {
    logOut()
    await eventually('the file is back', () => existsSync(file))
    t.equal(readFileSync(file, 'utf8'), 'hush', round)
  }
  await files.close()
})

t.test('the control file of a peer with a passphrase is recreated after a logout', async (t) => {
  const dir = lab.dir()
  await using _ = await createPeer({ dir, passphrase: 'correct horse', drivers: [] })
  logOut()
  // control.json tells the local CLI how to connect. With a passphrase, its content is kept in /dev/shm.
  t.notOk(existsSync(join(dir, 'control.json')))
  await eventually('the file is back', () => existsSync(join(dir, 'control.json')))
})

t.test('on macOS, configs are below the home directory', async (t) => {
  const home = lab.dir()
  t.intercept(process, 'platform', { value: 'darwin' })
  const { HOME } = process.env
  process.env.HOME = home
  // `PayloadFiles` holds containers' secrets and configs. Its tmpfs is absent here, so `scratch` creates the directory of task
  // `a` on disk.
  const files = new PayloadFiles('/absent', 'node')
  process.env.HOME = HOME
  t.match(await files.scratch('a'), `${home}/.cache/skein/`)
})

t.test("the error for another user's directory names its owner", async (t) => {
  t.capture(process as { geteuid(): number }, 'geteuid', () => 1000)
  t.match(
    unusableDirError({ path: lab.dir() }, Object.assign(new Error('denied'), { code: 'EACCES' })).message,
    'belongs to root',
  )
})

t.test('a prepared container starts after a prune and a logout, and its terminal passes Ctrl-P Ctrl-Q on', async (t) => {
  const driver = dockerDriver({ socket: engine.socket })
  t.teardown(() => driver.close?.())
  const spec = { ...plainTask, ...idle, driver: 'docker', image: 'busybox', networks: [{ id: 'net', name: 'net' }] }
  // Creates the container without starting it. The unit is the driver's handle for it.
  const unit = await driver.prepare({ id: 'a.1.1', service: 'a', slot: '1', spec, ...payloads() }, signal)
  logOut()
  t.equal((await engine.docker.pruneContainers()).ContainersDeleted.length, 1)
  t.equal((await engine.docker.pruneNetworks()).NetworksDeleted.length, 1)
  await unit.start(signal)
  t.equal(await unit.exec?.(['grep', 'hush', '/run/secrets/key'], { signal }), 0)
  const input = new PassThrough()
  // These are Docker's default detach keys.
  input.write('\x10\x11\n')
  t.equal(await unit.exec?.(['sh', '-c', 'read line; exit 7'], { signal, input, terminal: { rows: 24, columns: 80 } }), 7)
  await unit.remove()
  t.same([await engine.leftovers(), readdirSync('/dev/shm')], [[], []])
})

t.test('all frames of a zstd layer are read', { skip: spawnSync('zstd', ['-V']).status !== 0 && 'needs zstd' }, async (t) => {
  const layer = Buffer.concat(['one', 'two'].map((input) => execFileSync('zstd', ['-c'], { input })))
  const read = async (bytes: Buffer) => String(await buffer((await decompressorFor(bytes, 1024)).end(bytes)))
  t.equal(await read(layer), 'onetwo')
  await t.rejects(read(layer.subarray(0, -3)), /cannot decompress/)
})

const peer = await upInLab(engine, 'a')
const client = await connect(peer.invite?.manager ?? '')
const peerDir = join(engine.dir, 'a')
t.teardown(() => Promise.all([client.stop(), peer.end('SIGKILL')]))

t.test('a node that has loaded the layers of an image can run it from its registry, and build on it', async (t) => {
  const [registry, laptop, dir] = [await lab.startRegistry(), await lab.addMachine().startEngine(), lab.dir()]
  const image = `${registry.address}/base:1`
  await laptop.importBusybox(image, { files: { '/base': '' }, changes: ['HEALTHCHECK --interval=1s CMD touch /tmp/probed'] })
  await laptop.docker.getImage(image).tag({ repo: 'loaded' })
  await publish(laptop, image)
  await client.images.push('loaded', { socket: laptop.socket })
  await client.services.create(
    { name: 'loaded', task: { image: 'loaded', ...idle, health: { disabled: true } }, update },
    { wait: true },
  )
  await client.services.create({ name: 'pulled', task: { image, ...idle }, update }, { wait: true })
  t.equal(await runIn(engine, 'pulled', 'ls /tmp').then((text) => text.trim()), 'probed', "the image's health check runs")
  await client.services.remove('pulled')
  await client.namespaces.create({ name: 'team' })
  writeFileSync(join(dir, 'Dockerfile'), `FROM ${image}\nCOPY Dockerfile /\nCMD ["sleep", "1000"]\n`)
  writeFileSync(join(dir, 'compose.yaml'), 'services: {web: {build: ., deploy: {replicas: 0}}}')
  const { code, text } = await cliOf(peerDir)(`stack deploy -c ${dir}/compose.yaml app --namespace team --detach`)
  t.equal(code, 0, code === 0 ? 'the build succeeds' : text)
  // With containerd's store, a pull skips layers that are already unpacked, and an image built on them cannot be saved
  // (moby#53615). skein then downloads them itself, and says so.
  t.equal(text.includes('that the engine has skipped'), await engine.hasContainerdStore())
})

t.test('a drain does not say that a completed job waits', async (t) => {
  const task = {
    image: 'busybox',
    command: ['touch', '/data/a'],
    mounts: [{ type: 'volume', source: 'seeds', target: '/data' }],
  } as const
  await client.services.create({ name: 'seed', task, mode: { job: {} } }, { wait: true })
  const { text } = await cliOf(peerDir)('node drain a --detach --force')
  await client.nodes.activate('a')
  t.match(text, 'a later run of the job would need that node')
})

t.test("a renamed service cannot write PostgreSQL 18's data while its predecessor runs", async (t) => {
  const file = join(lab.dir(), 'compose.yaml')
  const deploy = (name: string) => {
    const command = ['sh', '-c', `mkdir -p /pg/18/main; touch /pg/18/main/PG_VERSION /${name}; sleep 1000`]
    const service = { image: 'busybox', command, volumes: ['pg:/pg'], deploy: { update_config: { monitor: '1s' } } }
    writeFileSync(file, JSON.stringify({ services: { [name]: service }, volumes: { pg: {} } }))
    return client.stacks.deploy({ name: 'pg', file })
  }
  await deploy('old')
  await t.rejects(deploy('new'), /pg_old/)
})

t.test('no command sees the end of its input when its peer crashes', async (t) => {
  const dir = lab.dir()
  const mounts = [{ type: 'bind', source: dir, target: dir }] as const
  await client.services.create({ name: 'container', task: { image: 'busybox', ...idle, mounts }, update }, { wait: true })
  await client.services.create({ name: 'process', task: idle, update }, { wait: true })
  const calls = ['task exec -i container', 'task exec -i process', 'service run -i container', 'service run -i process']
  const callers = calls.map((call, at) => {
    // A command that saw the end of its input would take half an upload for the whole, and create `acted-N`.
    const script = `cat >${dir}/${at}; : >${dir}/acted-${at}`
    const caller = lab.here.spawn(process.execPath, [cliFile, '--dir', peerDir, ...call.split(' '), '--', 'sh', '-c', script])
    caller.stdin?.write('half')
    return caller
  })
  const hasInput = (_: unknown, at: number) => existsSync(`${dir}/${at}`) && readFileSync(`${dir}/${at}`, 'utf8') === 'half'
  await eventually('all commands read', () => calls.every(hasInput))
  await peer.end('SIGKILL')
  for (const caller of callers) caller.kill('SIGKILL')
  await eventually('all commands are gone', () => spawnSync('pgrep', ['-f', `${dir}/acted`]).status === 1)
  t.same(readdirSync(dir), ['0', '1', '2', '3'])
})
