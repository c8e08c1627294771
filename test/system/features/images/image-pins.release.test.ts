/**
 * Tests image pinning: which exact image a tag resolves to at a deploy, and that it stays available for kept versions, the
 * earlier specs to which a service can roll back. It uses real Docker engines in a sandbox (the lab), where a registry on
 * loopback with a private CA stands in for Docker Hub. Each image's file /who identifies it.
 */
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { copyFileSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { request } from 'node:http'
import { createServer } from 'node:https'
import t from 'tap'
import { createPeer, dockerDriver, type ServiceSpec } from '../../../../lib/index.js'
import { enterLab, eventually } from '../../../support/engine.js'
import { cliOf, containersOf, publish, runIn } from '../../../support/engine-cli.js'

const lab = await enterLab()
t.setTimeout(600_000)
const dir = lab.dir()
const hubNames = ['registry-1.docker.io', 'docker.io', 'index.docker.io', 'private.test']
writeFileSync(`${dir}/hosts`, `127.0.0.1 localhost ${hubNames.slice(0, 3).join(' ')}\n10.98.0.1 private.test\n`)
execFileSync('mount', ['--bind', `${dir}/hosts`, '/etc/hosts'])
// Engines trust every certificate on loopback and in the lab's range.
execFileSync('ip', ['addr', 'add', '10.98.0.1/32', 'dev', 'lo'])
const subject = ['-subj', '/CN=hub', '-addext', `subjectAltName=${hubNames.map((name) => `DNS:${name}`).join(',')}`]
const key = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-nodes', '-keyout', `${dir}/key`]
execFileSync('openssl', ['req', '-x509', ...key, ...subject, '-out', `${dir}/cert`], { stdio: 'ignore' })
process.env.SSL_CERT_FILE = `${dir}/cert`
const [engine, other, registry, locked] = await Promise.all([
  lab.startEngine(),
  lab.addMachine().startEngine(),
  lab.startRegistry(),
  lab.startRegistry({ user: 'ci', password: 'secret' }),
])
const { docker } = engine
const requests: string[] = []
/** While set, the fake Docker Hub responds to every request with this HTTP status. */
let outage: number | undefined
const fakeHub = createServer({ key: readFileSync(`${dir}/key`), cert: readFileSync(`${dir}/cert`) }, (incoming, response) => {
  const { method, url, headers } = incoming
  requests.push(`${method} ${url}`)
  if (outage !== undefined) return void response.writeHead(outage).end()
  const { address } = headers.host === 'private.test' ? locked : registry
  const outgoing = request(
    `http://${address}${url}`,
    { method, headers: { ...headers, 'x-forwarded-proto': 'https' } },
    (reply) => reply.pipe(response.writeHead(reply.statusCode ?? 502, reply.headers)),
  )
  incoming.pipe(outgoing.on('error', () => response.destroy()))
})
await once(fakeHub.listen(443), 'listening')
const peer = await createPeer({
  name: 'one',
  dir: `${dir}/peer`,
  listen: '127.0.0.1:0',
  drivers: [dockerDriver({ socket: engine.socket })],
})
t.teardown(async () => {
  await peer.stop()
  fakeHub.close().closeAllConnections()
})
const { services, images } = peer
const skein = cliOf(`${dir}/peer`)
const wait = { wait: true }

const importLabelled = (name: string, who: string) => engine.importBusybox(name, { files: { '/who': who } })
const who = (service: string) => runIn(engine, service, 'cat /who')

/** Pushes an image whose /who holds `version`, removes it from the engine, and returns its digest. */
async function pushVersion(name: string, version: string): Promise<string> {
  await importLabelled(name, version)
  return await publish(engine, name)
}

function specOf(name: string, image: string, task: Partial<ServiceSpec['task']> = {}): ServiceSpec {
  const container = { networkMode: 'host' as const, ...task.container }
  return {
    name,
    task: { image, command: ['sleep', '1000'], stopSignal: 'SIGKILL', ...task, container },
    update: { monitorMs: 0 },
  }
}

/**
 * Waits for a round of image pruning, by removing the only service of a throwaway image and waiting until that image is deleted.
 */
async function untilPruned(): Promise<void> {
  const image = `${registry.address}/bait`
  const digest = await pushVersion(image, 'bait')
  await services.create(specOf('bait', image), wait)
  await services.remove('bait', wait)
  await eventually('the bait is removed', async () => !JSON.stringify(await engine.images()).includes(digest))
}

t.test(
  "a stranger's image on the Hub replaces neither an imported nor a built image, but a pulled tag is followed",
  async (t) => {
    await pushVersion('shop/api', 'stranger')
    await pushVersion('shop/web', 'stranger')
    await importLabelled('shop/api', 'mine')
    await services.create(specOf('api', 'shop/api'), wait)
    t.equal(await who('api'), 'mine')
    await images.build({ context: lab.dir(), image: 'shop/web', dockerfileInline: 'FROM shop/api\nENV A=1' })
    requests.length = 0
    // `images.pin` returns the spec with its image resolved: to a registry digest, or to a `localImage` that the cluster has.
    t.match((await images.pin(specOf('web', 'shop/web'))).task, { image: /^shop\/web$/, localImage: Object })
    t.same(requests, [], 'the Hub is not asked about a build')

    await pushVersion('shop/db', 'old')
    await once((await docker.pull('shop/db')).resume(), 'end')
    const latest = await pushVersion(`${registry.address}/shop/db`, 'new')
    t.equal((await images.pin(specOf('db', 'shop/db'))).task.image, `shop/db@${latest}`)
  },
)

t.test(
  "an app migrated from Compose keeps the engine's image, and its removal warns if Compose would run an older one",
  async (t) => {
    const image = `${registry.address}/adopted`
    await pushVersion(image, 'installed')
    await once((await docker.pull(`${image}:latest`)).resume(), 'end')
    await pushVersion(`${registry.address}/other`, 'published')
    await republish('other', 'adopted')
    const app = { image, command: 'sleep 1000', network_mode: 'host', stop_signal: 'SIGKILL' }
    const source = { name: 'old', file: `${lab.dir()}/compose.yaml` }
    writeFileSync(source.file, JSON.stringify({ 'x-skein-mode': 'compose', services: { app } }))
    const up = () => peer.stacks.deploy(source, { pull: 'missing' })
    const down = async () => (await peer.stacks.remove('old', { keepHistory: true })).warnings

    await up()
    t.equal(await who('old_app'), 'installed')
    t.equal(await down(), undefined)
    await peer.stacks.pull(source)
    await up()
    t.equal(await who('old_app'), 'published')
    t.match(await down(), [/Docker has another image under .*adopted .*docker compose pull/])
  },
)

t.test("a user's image that a kept version needs outlasts a rebuild and `docker image prune`", async (t) => {
  // skein protects a needed image from pruning by giving it a second tag.
  await eventually('skein has added its tag', async () => (await docker.getImage('shop/api').inspect()).RepoTags.length > 1)
  await importLabelled('shop/api', 'rebuilt')
  await services.update('api', () => specOf('api', 'shop/api'), wait)
  t.equal(await who('api'), 'rebuilt')
  await docker.pruneImages()
  t.match(await skein('service rollback api'), { code: 0 })
  t.equal(await who('api'), 'mine')
  await services.remove('api', wait)
  await eventually('skein has removed its tag', async () => (await docker.getImage('shop/api').inspect()).RepoTags.length === 1)
})

t.test('a registry outage blocks no deploy or rollback whose image the cluster has', async (t) => {
  // `A` is an environment variable, which changes the spec without changing the image.
  const deploy = (stack: string, image: string, A: number) => {
    const app = {
      image,
      command: 'sleep 1000',
      stop_signal: 'SIGKILL',
      network_mode: 'host',
      environment: { A },
      deploy: { update_config: { monitor: '0s' } },
    }
    writeFileSync(`${dir}/stack.json`, JSON.stringify({ services: { app } }))
    return skein(`stack deploy -c ${dir}/stack.json ${stack}`)
  }
  await pushVersion('shop/app:1', 'first')
  await pushVersion('shop/app:2', 'second')
  await deploy('a', 'shop/app:1', 1)
  await deploy('a', 'shop/app:2', 1)
  requests.length = 0
  t.match(await deploy('a', 'shop/app:2', 1), { code: 0, text: /unchanged/ })
  t.same(requests, ['HEAD /v2/shop/app/manifests/2'], 'only a HEAD request, which does not count against the pull rate limit')
  outage = 429
  t.teardown(() => {
    outage = undefined
  })
  // This node has no image, and reaches no Hub.
  const drivers = [dockerDriver({ socket: other.socket })]
  const empty = await createPeer({
    name: 'empty',
    dir: lab.dir(),
    listen: '127.0.0.1:0',
    join: await peer.invite('worker'),
    drivers,
  })
  t.teardown(() => empty.stop())
  t.match(await deploy('a', 'shop/app:2', 2), { code: 0, text: /warning: a_app: shop\/app:2 stays at sha256:.*HTTP 429/ })
  t.equal(await who('a_app'), 'second')
  t.match(await deploy('b', 'docker.io/shop/app:2', 1), { code: 0 }, 'another stack')
  outage = 503
  t.match(await skein('service update a_app --image shop/app:1'), { code: 0, text: /warning: .*HTTP 503/ }, 'a kept version')
  t.equal(await who('a_app'), 'first')
  t.match(await deploy('a', 'shop/app:3', 1), { code: 1, text: /a_app was not changed/ })
  await importLabelled('shop/app:1', 'rebuilt')
  t.match(await deploy('a', 'shop/app:1', 1), { code: 0 })
  t.equal(await who('a_app'), 'rebuilt', 'a rebuild replaces the digest')
  for (const name of ['a_app', 'b_app']) await services.remove(name, wait)
})

t.test('pushed builds stay for kept versions when their tag moves on, also under a second name', async (t) => {
  const [image, alias] = [`${registry.address}/built`, `${registry.address}/alias`]
  const build = async (name: string, version: string): Promise<string> => {
    const context = lab.dir()
    writeFileSync(`${context}/who`, version)
    return (await images.build({ context, image: name, dockerfileInline: 'FROM shop/api\nCOPY who /' })).image
  }
  const first = await build(image, '1')
  await services.create(specOf('gone', await build(alias, '1')), wait)
  await services.create(specOf('built', first), wait)
  const second = await build(image, '2')
  await services.update('built', () => specOf('built', second), wait)
  await services.remove('gone', wait)
  await untilPruned()
  const deleted = await fetch(`http://${registry.address}/v2/built/manifests/${first.split('@')[1]}`, { method: 'DELETE' })
  t.equal(deleted.status, 202)
  t.match(await skein('service rollback built'), { code: 0 })
  t.equal(await who('built'), '1')
  await services.remove('built', wait)
})

t.test('two platforms of one image run side by side', { skip: process.arch !== 'x64' && 'needs amd64' }, async (t) => {
  const [image, url] = [`${registry.address}/multi`, `http://${registry.address}/v2/multi/manifests`]
  const type = 'application/vnd.docker.distribution.manifest'
  const manifests = []
  // Both hold the same busybox, so no emulator is needed.
  for (const architecture of ['amd64', '386']) {
    await engine.importBusybox(`${image}:${architecture}`, { files: { '/who': architecture }, platform: `linux/${architecture}` })
    const digest = await publish(engine, `${image}:${architecture}`)
    const manifest = await fetch(`${url}/${digest}`, {
      headers: { accept: `${type}.v2+json, application/vnd.oci.image.manifest.v1+json` },
    })
    const [mediaType, size] = [manifest.headers.get('content-type'), (await manifest.arrayBuffer()).byteLength]
    manifests.push({ mediaType, digest, size, platform: { os: 'linux', architecture } })
  }
  const mediaType = `${type}.list.v2+json`
  await fetch(`${url}/1`, {
    method: 'PUT',
    headers: { 'content-type': mediaType },
    body: JSON.stringify({ schemaVersion: 2, mediaType, manifests }),
  })
  await services.create(specOf('second', `${image}:1`, { container: { platform: 'linux/386' } }), wait)
  await services.create(specOf('own', `${image}:1`), wait)
  t.same([await who('second'), await who('own')], ['386', 'amd64'])
  await services.scale('second', 0, wait)
  await eventually('its container is gone', async () => (await containersOf(engine, 'second')).length === 0)
  await untilPruned()
  await registry.stop()
  await services.scale('second', 1, wait)
  t.equal(await who('second'), '386')
})

t.test('a wrong password is refused by a registry with a private CA', async (t) => {
  const login = (password: string) => peer.registries.login({ registry: 'private.test', username: 'ci', password })
  const certs = '/etc/docker/certs.d/private.test'
  delete process.env.SSL_CERT_FILE
  await t.rejects(login('wrong'), /rejected the credentials/, 'only the engine trusts the CA')
  // `unchecked` gives the reason if the credentials were stored without being verified.
  t.notOk((await login('secret')).unchecked)
  mkdirSync(certs, { recursive: true })
  copyFileSync(`${dir}/cert`, `${certs}/ca.crt`)
  await engine.kill('SIGTERM')
  await t.rejects(login('wrong'), /rejected the credentials/, "the leader reads the engine's directory")
  rmSync(certs, { recursive: true })
  t.match(await login('wrong'), { unchecked: /certificate/ })
})

/** Moves a tag in the registry, and leaves the engine's tags alone. */
async function republish(from: string, to: string): Promise<void> {
  const base = `http://${registry.address}/v2`
  const accept = 'application/vnd.docker.distribution.manifest.v2+json, application/vnd.oci.image.manifest.v1+json'
  const manifest = await fetch(`${base}/${from}/manifests/latest`, { headers: { accept } })
  const body = await manifest.text()
  for (const [digest] of body.matchAll(/sha256:\w+/g))
    await fetch(`${base}/${to}/blobs/uploads/?mount=${digest}&from=${from}`, { method: 'POST' })
  const headers = { 'content-type': manifest.headers.get('content-type') ?? '' }
  await fetch(`${base}/${to}/manifests/latest`, { method: 'PUT', headers, body })
}
