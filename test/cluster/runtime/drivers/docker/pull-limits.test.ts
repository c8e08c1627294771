/** Tests which requests a node sends to a registry, itself or through its engine. Both are mocks. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { resolveServiceSpec } from '../../../../../lib/model/spec/resolve-service.js'
import { Engine } from '../../../../../lib/runtime/drivers/docker/engine.js'
import { queryRegistry } from '../../../../../lib/runtime/drivers/docker/images/image-lookup.js'
import { DockerStore, type StoreDriver } from '../../../../../lib/runtime/drivers/docker/images/image-store.js'
import { freshDir } from '../../../../support/cluster.js'
import { serve } from '../../../frontends/adapters/support.js'

const digest = `sha256:${'a'.repeat(64)}`
const { signal } = new AbortController()

/** The registry refuses everything with 403. The engine's pulls fail with `pullError`, or deliver an image for arm64. */
async function start(t: Test, pullError?: string) {
  const seen = { pulls: 0, agents: [] as unknown[], isPulled: false }
  const { url } = await serve(t, ({ headers }, response) => {
    seen.agents.push(headers['user-agent'])
    response.writeHead(403).end()
  })
  const socket = join(freshDir(t), 'sock')
  const server = createServer(({ url = '' }, response) => {
    const send = (status: number, body: object) => response.writeHead(status).end(`${JSON.stringify(body)}\n`)
    if (url.endsWith('/version')) return send(200, { Version: '29.0.0', ApiVersion: '1.47', Os: 'linux', Arch: 'amd64' })
    if (url.endsWith('/info')) return send(200, { RegistryConfig: { InsecureRegistryCIDRs: ['127.0.0.0/8'] } })
    if (url.includes('/distribution/')) return url.includes('/open') ? send(200, { Descriptor: { digest } }) : send(500, {})
    if (url.includes('/images/json')) return send(200, [])
    if (url.includes('/images/create')) {
      seen.pulls++
      seen.isPulled = pullError === undefined
      return pullError === undefined ? send(200, { status: 'done' }) : send(404, { message: pullError })
    }
    return send(seen.isPulled ? 200 : 404, { Id: digest, Os: 'linux', Architecture: 'arm64', RepoTags: [] })
  }).listen(socket)
  await once(server, 'listening')
  const engine = new Engine(socket)
  t.teardown(() => {
    engine.close()
    server.close().closeAllConnections()
  })
  return { seen, engine, registry: new URL(url).host }
}

t.test('after status 403, the engine is asked too', async (t) => {
  const { seen, engine, registry } = await start(t)
  t.same(await queryRegistry(engine, { image: `${registry}/open:1` }, signal), { type: 'found', digest })
  t.same(await queryRegistry(engine, { image: `${registry}/closed:1` }, signal), { type: 'denied', why: 'HTTP 403' })
  t.match(seen.agents, [/^skein\//, /^skein\//])
})

t.test('a digest without an image for the platform is pulled once', async (t) => {
  for (const [pullError, message, pulls] of [
    [undefined, /wrong platform/, 1],
    ['no matching manifest for linux/amd64 in the manifest list entries', /no matching manifest/, 1],
    ['manifest unknown', /not found|manifest unknown/, 3],
  ] as const) {
    const { seen, engine, registry } = await start(t, pullError)
    const store = new DockerStore(() => ({ engine }) as StoreDriver)
    const spec = resolveServiceSpec({ name: 'web', task: { image: `${registry}/app@${digest}` } }).resolved.task
    for (const id of ['1', '2', '3']) await t.rejects(store.ensureImage({ id, spec }, signal), { message })
    t.same([seen.pulls, seen.agents], [pulls, []])
  }
})
