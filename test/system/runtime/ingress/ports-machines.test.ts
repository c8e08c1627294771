// Tests published ports between two network namespaces: to containers, during a network partition, and from a bundled app. `near`
// runs the manager and a real Docker engine, and `far` runs a worker without one.
import { spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { connect } from 'node:net'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { buildSync } from 'esbuild'
import t from 'tap'
import { dockerDriver, processDriver } from '../../../../lib/index.js'
import { startPeer } from '../../../support/cluster.js'
import { enterLab, eventually } from '../../../support/engine.js'
import { deploy, echoTask, greet, requestTcp } from '../../../support/reach.js'

const lab = await enterLab()
t.setTimeout(300_000)
const library = fileURLToPath(new URL('../../../../npm/index.js', import.meta.url))
const engine = await lab.sharedEngine()
const [near, far] = [lab.here, lab.addMachine()]
const drivers = [dockerDriver({ socket: engine.socket }), processDriver()]
const peer = await startPeer(t, { dir: lab.dir(), listen: `${near.address}:0`, drivers })
const options = { name: 'far', dir: lab.dir(), listen: `${far.address}:0`, join: await peer.invite('worker') }
const app = `import(${JSON.stringify(library)}).then((skein) => skein.createPeer(${JSON.stringify(options)})).then(() => console.log('up'))`
const worker = far.spawn(process.execPath, ['-e', app], { stdio: ['ignore', 'pipe', 'ignore'] })
t.teardown(() => void worker.kill('SIGKILL'))
await once(worker.stdout as NodeJS.EventEmitter, 'data')

/** Waits for a response, which identifies the task that served the connection. */
const responds = (host: string, port: number) =>
  eventually(`${host}:${port} answers`, () => requestTcp(host, port).catch(() => ''))

await t.test('two containers share a port that the cluster chose, also through a node without an engine', async (t) => {
  const command = ['nc', '-ll', '-p', '80', '-e', 'sh', '-c', 'hostname; cat']
  await deploy(peer, {
    name: 'box',
    task: { image: 'busybox:latest', command, stopGraceMs: 0 },
    mode: { replicas: 2 },
    ports: [80],
  })
  t.equal((await peer.services.get('box')).ports?.[0]?.published, 30_000)
  for (const { address } of [near, far]) {
    const seen = new Set<string>()
    await eventually('both have answered', async () => seen.add(await responds(address, 30_000)).size === 2)
  }
})

await t.test('a partition breaks only the connections that cross it, and the node catches up afterwards', async (t) => {
  // By default, `deploy` runs a TCP echo server that first sends its task id. `greet` returns that id with the open socket.
  await deploy(peer, { name: 'web', mode: { replicas: 2 }, ports: [{ published: 8080 }] })
  const farTask = (await peer.tasks.list({ service: 'web' })).items.find(({ nodeName }) => nodeName === 'far')?.id
  const across = await eventually('a connection crosses', async () => {
    const { task, socket } = await greet(near.address, 8080)
    return task === farTask ? socket : !socket.destroy()
  })
  far.cutOff()
  const lost = t.rejects(across.toArray(), { code: 'ECONNRESET' })
  const served = await Promise.all(Array.from({ length: 20 }, () => requestTcp(near.address, 8080)))
  t.notOk(served.includes(String(farTask)))
  await lost
  await deploy(peer, { name: 'later', placement: { constraints: [`node.id == ${peer.id}`] }, ports: [{ published: 8081 }] })
  far.reconnect()
  t.equal(await responds(far.address, 8081), await responds(near.address, 8081))
  await eventually('its task serves again', async () => (await requestTcp(near.address, 8080)) === farTask)
})

await t.test('the proxy ends when its peer is killed', async (t) => {
  worker.kill('SIGKILL')
  const probe = async (): Promise<string> => {
    const socket = connect(8080, far.address)
    return await once(socket, 'connect')
      .then(
        () => 'open',
        (error) => error.code,
      )
      .finally(() => socket.destroy())
  }
  await eventually('its port is closed', async () => (await probe()) === 'ECONNREFUSED')
  t.ok(await requestTcp(near.address, 8080))
})

await t.test('an app that is bundled into one file serves its ports, and ends by itself', async (t) => {
  const spec = { name: 'web', task: echoTask, ports: [{ published: 9090 }] }
  const contents = `
    import { connect } from 'node:net'
    import { createPeer } from ${JSON.stringify(library)}
    createPeer().then(async (peer) => {
      await peer.services.create(${JSON.stringify(spec)})
      for await (const _ of peer.services.converge('web', { monitorMs: 0 }));
      connect(9090, '127.0.0.1').end('bundled').on('close', () => peer.stop()).pipe(process.stdout)
    })`
  const outfile = join(lab.dir(), 'app.cjs')
  const external = ['classic-level', 'acme-client']
  buildSync({ stdin: { contents, resolveDir: '/' }, outfile, bundle: true, platform: 'node', external, logLevel: 'error' })
  const result = spawnSync(process.execPath, [outfile], { encoding: 'utf8', timeout: 120_000 })
  t.match(result, { status: 0, stdout: /bundled$/, stderr: /shares the event loop/ })
})
