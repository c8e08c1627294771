/**
 * Tests that deploys and service calls obey a namespace's isolation rules (privileges, host paths, ports and host names) and its
 * quotas. All tests share one peer in virtual time.
 */
import { once } from 'node:events'
import { cpSync, existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { inlineDriver } from '../../../../lib/index.js'
import { connect, eventually, freshDir, startPeer } from '../../support.js'

const drivers = [inlineDriver({ functions: { serve: async ({ signal }) => void (await once(signal, 'abort')) } })]
const peer = await startPeer(t, { drivers })
const task = { driver: 'inline', command: ['serve'] }

const forbiddenStack = `services:
  web:
    image: app
    privileged: true
    secrets: [key]
    networks: [back]
    volumes:
      - data:/data
      - /etc:/host
    ports:
      - 8000:80
      - 22:22
    x-skein-routes: [other.test]
    deploy:
      x-skein-priority: 7
  tool:
    command: [sh]
    x-skein-driver: process
networks:
  back:
    ipam: { config: [{ subnet: 192.0.2.0/24 }] }
volumes: { data: {} }
secrets:
  key: { file: ./key }
`

t.test("a deploy that breaks the namespace's rules reports the offending lines, and creates nothing", async (t) => {
  await peer.namespaces.create({ name: 'team', ports: [8000], quota: { tasks: 2 } })
  const team = peer.namespace('team')
  const source = { name: 'app', text: forbiddenStack, files: { key: 'x' } }
  for (const call of [team.stacks.plan, team.stacks.deploy]) {
    const error = await call(source).catch((error) => error)
    t.equal(error.code, 'ERR_SKEIN_INVALID_STACK', error.message)
    // The offending lines are: privileged, the host path, port 22, the route's host, the priority, the process driver and the
    // subnet.
    t.strictSame(
      error.detail.problems.map(({ line }: { line: number }) => line),
      [4, 9, 12, 13, 15, 18, 21],
    )
    t.match(error.message, /compose.yaml:4 +services.web.privileged: needs privileged.*the cluster's admin can run/)
  }
  const text = 'services:\n  a: { image: app, secrets: [key] }\n  b: { image: app, scale: 2 }\nsecrets: { key: { file: ./key } }'
  for (const call of [team.stacks.plan, team.stacks.deploy])
    await t.rejects<unknown>(call({ ...source, text }), {
      code: 'ERR_SKEIN_OVER_QUOTA',
      message: /^compose.yaml:3 +service app_b: over the quota tasks .* uses 0 of 2 and would need 3 more/,
    })
  await t.rejects(team.stacks.plan({ name: 'app', text: 'services: { a: { build: ., command: serve } }' }), {
    message: /is read as a process; add `x-skein-driver: docker` or an `image`/,
  })
  await peer.namespaces.remove('team')
})

const idle = (replicas: number, more = '') =>
  `{ x-skein-driver: inline, command: serve, deploy: { replicas: ${replicas}, update_config: { monitor: 100ms } }, ${more} }`

t.test('the quota applies to the final state of a deploy or rollback', async (t) => {
  await peer.namespaces.create({ name: 'full', allow: ['process'], quota: { tasks: 4 } })
  const { stacks } = peer.namespace('full')
  const deploy = (services: string, o = {}) => stacks.deploy({ name: 's', text: `services: { ${services} }` }, o)
  await deploy(`one: ${idle(4)}`)
  await deploy(`big: ${idle(3)}, one: ${idle(1)}`)
  t.match(await stacks.planRollback('s'), { remove: [{ name: 's_big' }], services: [{ name: 's_one' }] })
  t.match(await stacks.rollback('s'), { rollbackTo: 1, removed: ['s_big'] })
  await t.rejects(deploy(`two: ${idle(4)}`), /uses 4 of 4 and would need 4 more/)
  await t.rejects(deploy(`two: ${idle(5)}`, { prune: true }), /uses 4 of 4 and would need 1 more/)

  // A deploy may exceed the quota until it prunes. Abort this one before then, so that both `one` (4 tasks) and `two` (3) remain.
  const stop = new AbortController()
  const onProgress = ({ type }: { readonly type: string }): void => void (type === 'waiting' && stop.abort())
  await t.rejects(deploy(`two: ${idle(3)}`, { prune: true, signal: stop.signal, onProgress }), { code: 'ERR_SKEIN_ABORTED' })
  await t.rejects(peer.namespace('full').services.scale('s_two', 4), /uses 7 of 4/, 'an abandoned deploy lets nothing more in')
  await t.rejects(deploy(`three: ${idle(2)}`, { prune: true }), /over twice its quota.*nothing was changed/)
  t.match(await deploy(`two: ${idle(4)}`, { prune: true }), { removed: ['s_one'] })
})

t.test('old secret values are deleted to stay within the quota, except that of the last successful release', async (t) => {
  await peer.namespaces.create({ name: 'keys', allow: ['process'], quota: { secrets: 2 } })
  const { stacks, secrets } = peer.namespace('keys')
  const text = `services: { a: ${idle(1, 'secrets: [key]')} }\nsecrets: { key: { file: key } }`
  const deploy = (key: string) => stacks.deploy({ name: 's', text, files: { key } })
  for (const key of ['1', '2']) await deploy(key)
  t.match(await deploy('3'), { secretsCreated: ['s_key-3'] })
  t.strictSame(
    (await stacks.history('s')).items.map(({ number }) => number),
    [3, 2],
  )
  await stacks.rollback('s')
  await t.rejects(deploy('4'), /uses 2 of 2 .*the last good release stays.* skein secret rm s_key-3 frees space/)
  t.ok(await secrets.matches('s_key-2', '2'))
})

t.test("a deploy in default changes nothing if it needs a namespace's port or host", async (t) => {
  await peer.namespaces.create({ name: 'owner', ports: [8100], hosts: ['owner.test'] })
  const text = `services:
  a: { image: app }
  b: { image: app, ports: ['8100:80'] }
  c: { image: app, x-skein-routes: [owner.test] }`
  await t.rejects(peer.stacks.deploy({ name: 'late', text }), {
    code: 'ERR_SKEIN_INVALID_STACK',
    message: /:3 .* 8100 is given to namespace owner.*\n.*:4 .* owner.test is given to namespace owner/,
  })
  await t.rejects(peer.stacks.get('late'), { code: 'ERR_SKEIN_NOT_FOUND' })
  const { key } = await peer.access.create({ name: 'ci', role: 'deployer', namespace: 'default' })
  const client = await connect(key)
  t.teardown(() => client.stop())
  await t.rejects(client.stacks.plan({ name: 'late', text }), /8100 is given to a namespace;/)
})

t.test('examples/shop needs no permission other than its host name', async (t) => {
  await peer.namespaces.create({ name: 'shop', hosts: ['shop.localhost'], quota: { cpus: 2, memoryBytes: 2 ** 31 } })
  const dir = freshDir(t)
  cpSync('examples/shop', dir, { recursive: true, filter: (path) => !/\/(?:data|node_modules)$/.test(path) })
  mkdirSync(join(dir, 'secrets'), { recursive: true })
  for (const name of ['db_password', 'receipt_key']) writeFileSync(join(dir, 'secrets', name), 'x')
  const file = ['compose.yaml', 'compose.yml'].map((name) => join(dir, name)).find(existsSync) as string
  const plan = await peer.namespace('shop').stacks.plan({ file })
  const cache = plan.create.find(({ name }) => name === 'shop_cache')
  t.match(cache?.task.mounts, [{ type: 'volume', source: 'shop_dir.data' }])
})

t.test('isolation rules and quotas apply to every way of writing a service, even for the cluster admin', async (t) => {
  await peer.namespaces.create({ name: 'blog', quota: { tasks: 2 } })
  const { services, tasks, images } = peer.namespace('blog')
  const web = { name: 'web', task }
  const notAllowed = { code: 'ERR_SKEIN_NOT_ALLOWED' }
  for (const write of [services.create, services.ensure, services.plan]) await t.rejects<unknown>(write(web), notAllowed)
  await t.rejects(images.build({ image: 'app', context: { Dockerfile: 'FROM scratch' }, network: 'host' }), notAllowed)
  await peer.namespaces.update('blog', { allow: ['process'] })
  const { version } = await services.create(web)
  await t.rejects(services.replace('web', { ...web, priority: 1 }, version), { ...notAllowed, message: /--priority-max 1/ })
  await t.rejects(services.create({ name: 'free', task, labels: { 'skein.pre-deploy.service': 'x' } }), notAllowed)
  await t.rejects(services.scale('web', 3), { code: 'ERR_SKEIN_OVER_QUOTA', detail: { used: 1, more: 2, limit: 2 } })
  const results = await Promise.allSettled(['a', 'b', 'c'].map((name) => services.create({ name, task })))
  t.equal(results.filter(({ status }) => status === 'fulfilled').length, 1)

  await peer.namespaces.update('blog', { quota: { tasks: null } })
  t.match((await peer.namespaces.get('blog')).usage.tasks, { used: 2, limit: 1_000 })
  const huge = { name: 'huge', task: { ...task, resources: { reserve: { cpus: 60_000 } } } }
  await peer.services.create({ ...huge, priority: 1 })
  await services.create(huge)
  const explain = () => tasks.why('huge.1').catch(() => undefined)
  await eventually(
    'the task has a place in line',
    async () => (await explain())?.text.includes('behind huge of namespace default') || undefined,
  )
})
