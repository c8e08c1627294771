/**
 * Tests how skein reads the Docker CLI's contexts, the engine's settings and its image archives. The engine is a mock on a Unix
 * socket.
 */
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { silentLogger } from '../../../../../lib/base/logger.js'
import { createPeer } from '../../../../../lib/index.js'
import { Engine } from '../../../../../lib/runtime/drivers/docker/engine.js'
import { EngineWatch } from '../../../../../lib/runtime/drivers/docker/engine-watch.js'
import { contextSocket } from '../../../../../lib/runtime/drivers/docker/socket.js'
import { archiveEnd, headerOf, paddingOf } from '../../../../../lib/runtime/files/tar.js'
import { eventually } from '../../../../support/engine.js'

const hashOf = (text: string) => createHash('sha256').update(text).digest('hex')

/**
 * Starts a mock engine and returns the path of its socket.
 * @param responses Response bodies, keyed by the end of the request path.
 */
async function mockEngine(t: Test, responses: Record<string, object>): Promise<string> {
  const dir = mkdtempSync(join(tmpdir(), 'engine-'))
  const socket = join(dir, 'docker.sock')
  const all = { '/version': { Version: '29.0.0', ApiVersion: '1.47' }, ...responses }
  const server = createServer(({ url = '' }, response) => {
    const [, body = []] = Object.entries(all).find(([end]) => url.endsWith(end)) ?? []
    response.end(Buffer.isBuffer(body) ? body : JSON.stringify(body))
  }).listen(socket)
  t.teardown(() => {
    server.close().closeAllConnections()
    rmSync(dir, { recursive: true, force: true })
  })
  await once(server, 'listening')
  return socket
}

t.test('the current Docker context names a socket', async (t) => {
  const contextOf = (Host: string) => ({ 'meta.json': JSON.stringify({ Endpoints: { docker: { Host } } }) })
  const meta = { [hashOf('colima')]: contextOf('unix:///colima.sock'), [hashOf('far')]: contextOf('ssh://far') }
  const HOME = t.testdir({ '.docker': { 'config.json': '{"currentContext":"colima"}', contexts: { meta } } })
  t.equal(contextSocket({ HOME }), '/colima.sock')
  t.equal(contextSocket({ DOCKER_CONFIG: join(HOME, '.docker') }), '/colima.sock')
  for (const env of [{ DOCKER_CONTEXT: 'far' }, { DOCKER_CONTEXT: 'default' }, { DOCKER_CONFIG: HOME }])
    t.equal(contextSocket({ HOME, ...env }), undefined)
})

t.test('a reload that enables live-restore is noticed', async (t) => {
  const info = { DockerRootDir: '/nowhere', LiveRestoreEnabled: false }
  const engine = new Engine(await mockEngine(t, { '/info': info }))
  const watch = new EngineWatch(engine, () => undefined)
  t.teardown(() => {
    watch.stop()
    engine.close()
  })
  await watch.check()
  t.strictSame([watch.status.trouble, watch.hasLiveRestore], [undefined, false])
  info.LiveRestoreEnabled = true
  // The watch does not read `/info` at every check.
  for (let count = 0; count < 12; count++) await watch.check()
  await eventually('the setting is read again', () => watch.hasLiveRestore)
})

t.test("a push takes the wanted variant from containerd's archive", async (t) => {
  const files = new Map<string, string>()
  const blob = (content: object | string) => {
    const text = typeof content === 'string' ? content : JSON.stringify(content)
    files.set(`blobs/sha256/${hashOf(text)}`, text)
    return { digest: `sha256:${hashOf(text)}` }
  }
  const configOf = (architecture: string) =>
    blob({ os: 'linux', architecture, rootfs: { diff_ids: [blob(architecture).digest] } })
  const [arm, amd] = [configOf('arm64'), configOf('amd64')]
  const manifests = [blob({ config: arm }), { digest: `sha256:${hashOf('never pulled')}` }, blob({ config: amd })]
  files.set('index.json', JSON.stringify({ manifests: [blob({ manifests })] }))
  files.set('manifest.json', JSON.stringify([{ Config: `blobs/${arm.digest.replace(':', '/')}` }]))
  const entries = [...files].flatMap(([path, text]) => [
    headerOf({ path, type: 'file', mode: 0o644, sizeBytes: text.length, modifiedMs: 0 }),
    Buffer.from(text),
    paddingOf(text.length),
  ])
  const socket = await mockEngine(t, {
    '/info': { DriverStatus: [['driver-type', 'io.containerd.snapshotter.v1']] },
    '/json': { Os: 'linux', Architecture: 'arm64' },
    '/get': Buffer.concat([...entries, archiveEnd]),
  })
  await using peer = await createPeer({ logger: silentLogger })
  const push = (platform: string) => peer.images.push('web:1', { socket, platform })
  t.match(await push('linux/amd64'), { ...amd, platform: 'linux/amd64' })
  t.match(await push('linux/arm64'), arm)
  await t.rejects(push('linux/s390x'), { code: 'ERR_SKEIN_PRECONDITION', message: /wrong platform/ })
})
