/**
 * Tests examples/voting-app end to end through the CLI. Its two workers are network namespaces with a real Docker engine each, in
 * an isolated test network (the "lab") with a private registry. The manager has no engine.
 */
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import t from 'tap'
import { createPeer } from '../../../lib/index.js'
import { enterLab, eventually, nodeVolumes, type TestEngine } from '../../support/engine.js'

const lab = await enterLab()
t.setTimeout(600_000)
const main = fileURLToPath(new URL('../../../npm/cli.js', import.meta.url))
const cwd = fileURLToPath(new URL('../../../../examples/voting-app', import.meta.url))
const [first, second, registry] = await Promise.all([
  lab.addMachine().startEngine(),
  lab.addMachine().startEngine(),
  lab.startRegistry({ user: 'ci', password: 'secret' }),
])
const base = 'node:26-alpine'
await first.importBusybox(base)
// Both machines get the very same base image, as they would from Docker Hub.
await once((await second.docker.loadImage(await first.docker.getImage(base).get())).resume(), 'end')
const dir = lab.dir()
const manager = await createPeer({ dir, listen: `${lab.here.address}:0` })
t.teardown(() => manager.stop())
await manager.registries.login({ registry: registry.address, username: 'ci', password: 'secret' })

const override = `${lab.dir()}/override.json`
/** The base image is really busybox, so this machine's Node is mounted into each container. */
const settings = {
  volumes: nodeVolumes(),
  deploy: { update_config: { monitor: '200ms' }, rollback_config: { monitor: '200ms' } },
}
const services = Object.fromEntries(['vote', 'queue', 'worker', 'db', 'result'].map((name) => [name, settings]))
writeFileSync(override, JSON.stringify({ services }))
const deploy = `stack deploy -c compose.yaml -c ${override} voting`

async function skein(line: string, variables = {}): Promise<string> {
  const env = { PATH: process.env.PATH, REGISTRY: registry.address, ...variables }
  const { stdout, stderr } = await promisify(execFile)(process.execPath, [main, '--dir', dir, ...line.split(' ')], { cwd, env })
  return stdout + stderr
}

async function up(name: string, { machine, socket, dir: home }: TestEngine) {
  const where = ['--name', name, '--dir', `${home}/peer`, '--listen', `${machine.address}:7000`, '--docker', socket]
  const child = machine.spawn(process.execPath, [main, 'up', ...where, '--join', await manager.invite('worker')], {
    stdio: 'ignore',
  })
  child.unref()
  await eventually(`${name} is ready`, async () =>
    (await manager.nodes.list()).items.some((node) => node.name === name && node.state === 'ready'),
  )
  return child
}

/** Waits until the page shows the text, and returns the page. */
function page({ machine }: TestEngine, path: string, detail: string, method = 'GET'): Promise<string> {
  return eventually(`${path} shows ${detail}`, async () => {
    const text = await fetch(`http://${machine.address}${path}`, { method })
      .then((response) => response.text())
      .catch(() => '')
    return text.includes(detail) && text
  })
}

async function vote(engine: TestEngine, option: string): Promise<string> {
  await page(engine, `:8080/?option=${option}`, 'You voted', 'POST')
  return await page(engine, ':8081/', `${option}: `)
}

async function running() {
  return (await manager.tasks.list()).items.filter(({ observed, away }) => observed === 'running' && !away)
}

t.test(
  'the app is built, survives its node, is updated and rolled back, and leaves nothing behind',
  { timeout: 600_000 },
  async (t) => {
    const victim = await up('first', first)
    await skein(deploy)
    await up('second', second)
    t.match(await vote(first, 'Tea'), '<li>Tea: ')
    const images = (await running()).map(({ image }) => image)
    t.equal(new Set(images.filter((image) => image?.includes('@sha256:'))).size, 5)

    victim.kill('SIGKILL')
    await first.kill()
    await eventually(
      'all tasks moved',
      async () => (await running()).filter(({ nodeName }) => nodeName === 'second').length === 6,
    )
    t.match(await vote(second, 'Coffee'), '<li>Coffee: ')
    t.same(
      (await running()).map(({ image }) => image),
      images,
      'the second node runs the same digests',
    )

    await skein(deploy, { OPTIONS: 'Hills,Sea' })
    t.match(await page(second, ':8080/', '<h1>'), 'Hills or Sea')
    await skein('service rollback voting_vote')
    t.match(await page(second, ':8080/', '<h1>'), 'Tea or Coffee')

    await skein('stack rm voting')
    await first.start()
    await up('first', first)
    for (const engine of [first, second]) {
      const left = async () => [
        ...(await engine.leftovers()),
        ...(await engine.docker.listImages()).map(({ RepoTags }) => String(RepoTags)),
      ]
      await eventually('the engine is clean', async () => (await left()).length <= 1).catch(() => undefined) // reported below
      t.same(await left(), [base])
    }
  },
)
