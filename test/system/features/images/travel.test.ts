/**
 * Tests how the cluster distributes images itself: they reach three hosts without a registry, and outlive the host that built
 * them. Also tests credential helpers. Each host runs `skein up` with a real Docker engine, in a sandbox (the lab).
 */
import '../../../support/short-watch.js'
import { spawn } from 'node:child_process'
import { createHash } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import t from 'tap'
import { connect } from '../../../../lib/index.js'
import { enterLab, eventually, type TestEngine } from '../../../support/engine.js'
import { cliOf, containersOf, publish, runIn } from '../../../support/engine-cli.js'
import { upInLab } from '../../../support/lab-peer.js'

const lab = await enterLab()
t.setTimeout(400_000)

const login = { username: 'robot', password: 'expires soon' }
const registry = await lab.startRegistry({ user: login.username, password: login.password })
const dir = lab.dir()
const response = JSON.stringify({ Username: login.username, Secret: login.password })
writeFileSync(
  join(dir, 'docker-credential-cloud'),
  `#!/bin/sh\n[ "$1 $(cat)" = 'get ${registry.address}' ] && echo '${response}'\n`,
  { mode: 0o755 },
)
process.env.PATH += `:${dir}`

const [a, b, c] = (await Promise.all([1, 2, 3].map(() => lab.addMachine().startEngine()))) as [TestEngine, TestEngine, TestEngine]
const helper = ['--credential-helper', `${registry.address}=cloud`]
const builder = await upInLab(a, 'a', helper)
const invitation = builder.invite?.manager ?? ''
const others = [
  await upInLab(b, 'b', [...helper, '--join', invitation]),
  await upInLab(c, 'c', [...helper, '--join', invitation, '--availability', 'drain']),
]
const laptop = await connect(others[0]?.invite?.manager ?? '')
t.teardown(async () => {
  await laptop.stop()
  await Promise.all([builder, ...others].map((peer) => peer.end('SIGKILL')))
})
const skein = cliOf(join(b.dir, 'b'))
const idle = { command: ['sleep', '1000'], stopGraceMs: 0 }
const on = (node: string) => ({ placement: { constraints: [`node.name == ${node}`] }, update: { monitorMs: 0 } })

t.test('a built image runs on other hosts, and a rollback works after the building host is destroyed', async (t) => {
  await a.importBusybox()
  const file = join(dir, 'compose.yaml')
  writeFileSync(file, 'services: {web: {build: ., stop_grace_period: 0s, deploy: {replicas: 2}}}')
  const deploy = async (version: string): Promise<string> => {
    writeFileSync(join(dir, 'version'), version)
    writeFileSync(join(dir, 'Dockerfile'), 'FROM busybox\nCOPY version /\nCMD ["sleep", "1000"]\n')
    const { code, text: output } = await cliOf(join(a.dir, 'a'))(`stack deploy -c ${file} shop`)
    t.equal(code, 0, code === 0 ? `deploys ${version}` : output)
    return output
  }
  t.match(await deploy('one'), /image shop_web\S*: [\d.]+ MiB sent/)
  t.match(await deploy('two'), /image shop_web\S*: [\d.]+ KiB sent/, 'only the changed layer is uploaded')
  t.match(await deploy('two'), '= shop_web unchanged')
  t.equal(await runIn(b, 'shop_web', 'cat /version'), 'two')
  const releases = (await laptop.stacks.history('shop')).items
  t.equal(new Set(releases.map(({ services }) => services[0]?.image)).size, 2, 'the history tells the builds apart')
  writeFileSync(file, 'services: {web: {build: ., environment: {GREETING: hello}}}')
  t.match((await skein(`stack plan -c ${file} shop`)).text, '+ env GREETING', 'a plan lists the settings of a built service')

  await eventually('all three vote', async () => (await laptop.clusterStatus()).quorum.voters === 3)
  a.machine.cutOff()
  await builder.end('SIGKILL')
  await eventually('a is down', async () => (await laptop.nodes.get('a').catch(() => undefined))?.state === 'down')
  await laptop.nodes.activate('c')
  await laptop.nodes.pause('b')
  t.match(await skein('service rollback shop_web'), { code: 0 })
  t.equal(await runIn(c, 'shop_web', 'cat /version'), 'one')
  t.match((await skein('image ls')).text, /shop_web:latest \(earlier\) .* shop_web/)
  await laptop.nodes.activate('b')
  await eventually('two nodes store the image again', async () => (await laptop.images.list()).items[0]?.copies === 2)
})

async function addWrongPlatformImage(): Promise<void> {
  if (await b.hasContainerdStore()) return await b.importBusybox('foreign', { platform: 'linux/s390x' })
  // An import by Docker 20.10 ignores the architecture.
  const root = lab.dir()
  const rootfs = { type: 'layers', diff_ids: [`sha256:${createHash('sha256').update(Buffer.alloc(1024)).digest('hex')}`] }
  const manifest = [{ Config: 'config.json', RepoTags: ['foreign:latest'], Layers: ['layer.tar'] }]
  writeFileSync(join(root, 'layer.tar'), Buffer.alloc(1024))
  writeFileSync(join(root, 'config.json'), JSON.stringify({ os: 'linux', architecture: 's390x', config: {}, rootfs }))
  writeFileSync(join(root, 'manifest.json'), JSON.stringify(manifest))
  await text(await b.docker.loadImage(spawn('tar', ['-C', root, '-c', 'layer.tar', 'config.json', 'manifest.json']).stdout))
}

t.test('a client that is no peer pushes an image into its namespace, unless its platform is wrong', async (t) => {
  await addWrongPlatformImage()
  t.match(await skein(`image push foreign --docker ${b.socket}`), { text: /wrong platform: it is built for linux\/s390x/ })

  await b.importBusybox('tool:1', { files: { '/version': 'pushed' } })
  await laptop.namespaces.create({ name: 'team' })
  const team = laptop.namespace('team')
  t.match(await team.images.push('tool:1', { socket: b.socket }), { name: 'tool:1', namespace: 'team', copies: 2 })
  t.match(await team.images.push('tool:1', { socket: b.socket }), { sentBytes: 0 })
  // The engine of b has every layer under another name, so its archive holds none.
  await team.services.create(
    { name: 'tool', task: { image: 'tool:1', ...idle }, mode: 'global', update: { monitorMs: 0 } },
    { wait: true },
  )
  for (const engine of [b, c]) t.equal(await runIn(engine, 'tool', 'cat /version'), 'pushed')
  t.notMatch((await skein('image ls')).text, 'tool')
  t.match((await skein('image ls --namespace team')).text, /tool:1 +\w{12} +linux\/\w+ +[\d.]+ MiB +2 .* tool/)
  t.match((await skein('image rm tool:1 --namespace team')).text, 'in use by tool')
  await team.services.remove('tool', { wait: true })
  t.match(await skein('image rm tool:1 --namespace team'), { code: 0 })
})

t.test('a credential helper serves the pulls of `default`, and no other namespace', async (t) => {
  const image = `${registry.address}/private:1`
  await b.importBusybox(image, { files: { '/version': 'private' } })
  await publish(b, image, login)
  const spec = { name: 'private', task: { image, ...idle }, ...on('c') }
  t.match(await laptop.services.create(spec, { wait: true, deadlineMs: 120_000 }), { spec: { task: { image: /@sha256:/ } } })
  t.equal(await runIn(c, 'private', 'cat /version'), 'private')
  await t.rejects(laptop.namespace('team').services.create(spec, { wait: true, deadlineMs: 120_000 }), /access denied/)
})

t.test('an image keeps its VOLUME and its HEALTHCHECK on an engine that already has its layers', async (t) => {
  const changes = ['VOLUME /data', 'HEALTHCHECK --interval=200ms --retries=1 CMD test ! -e /tmp/sick']
  await b.importBusybox('notes:1', { files: { '/version': 'notes' }, changes })
  await laptop.images.push('notes:1', { socket: b.socket })
  await laptop.services.create({ name: 'notes', task: { image: 'notes:1', ...idle }, ...on('b') }, { wait: true })
  const fallIll = async (): Promise<void> => {
    const [sick] = await containersOf(b, 'notes')
    await runIn(b, 'notes', 'echo line >> /data/notes; touch /tmp/sick')
    await eventually('the unhealthy task is replaced', async () => (await containersOf(b, 'notes')).some((id) => id !== sick))
  }
  await fallIll()
  t.equal(await runIn(b, 'notes', 'cat /data/notes'), 'line', 'the next task has the data')

  await laptop.services.wait('notes')
  await others[0]?.end('SIGKILL')
  others.push(await upInLab(b, 'b', helper))
  await fallIll()
  t.equal(await runIn(b, 'notes', 'cat /data/notes'), 'line\nline', 'a restarted peer still checks the health')
})
