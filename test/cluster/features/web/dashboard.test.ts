/**
 * Tests sign-in, roles and namespace isolation in the dashboard's HTTP API. The imported `manager` and `worker` each serve a
 * dashboard, and a service `web` runs in the default namespace. A link is a sign-in URL that contains a secret. `skein(...)`
 * spawns the CLI, and `next()` reads its next line of JSON.
 */
import { once } from 'node:events'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { Agent, fetch } from 'undici'
import { WebSocket } from 'ws'
import { createQueue } from '../../../../lib/features/queues/index.js'
import type { Plan } from '../../../../lib/features/web/dashboard/protocol.js'
import { connect, createPeer, serveDashboard } from '../../../../lib/index.js'
import { selfSigned } from '../../../support/self-signed.js'
import { dir, invite, manager, skein, task, worker } from './dashboard-site.js'

const pem = selfSigned('IP:127.0.0.1')
const dispatcher = new Agent({ connect: { ca: pem } })
t.teardown(() => dispatcher.destroy())

/** Signs in as the page does. */
async function openSession(url: string, secret: string, extra: Record<string, string> = {}) {
  const request = (path: string, bearer: string, init: { method?: string; body?: string } = {}) =>
    fetch(new URL(`api/${path}`, url), { ...init, dispatcher, headers: { ...extra, authorization: `Bearer ${bearer}` } })
  const response = await request('session', secret, { method: 'POST' })
  const { token = '', error } = (await response.json()) as { token?: string; error?: string }
  return {
    status: response.status,
    error,
    get: (path: string) => request(path, token),
    signOut: () => request('session', token, { method: 'DELETE' }),
    perform: async (action: object) => (await request('action', token, { method: 'POST', body: JSON.stringify(action) })).status,
    terminal: (id: string, origin = new URL(url).origin) =>
      new WebSocket(new URL(`api/terminal?task=${id}&word=cat`, url.replace(/^http/, 'ws')), ['skein', token], {
        origin,
        ca: pem,
      }),
  }
}

await manager.namespaces.create({ name: 'shop', allow: ['all'] })
const shop = manager.namespace('shop')
const keyOf = async (name: string, role: 'viewer' | 'coordinator' | 'deployer', expiresInMs?: number) =>
  (await shop.access.create({ name, role, expiresInMs })).key
const cart = await shop.services.create(
  { name: 'cart', task: { command: ['sleep', '600'] }, update: { monitorMs: 0 } },
  { wait: true },
)
const cartTask = `${cart.id}.1.1`

t.test('the server needs a session to read, and an operator’s session to write', async (t) => {
  const { address, link } = manager.dashboard!
  const post = (path: string, secret: string, body = '') =>
    fetch(`http://${address}/api/${path}`, { method: 'POST', headers: { authorization: `Bearer ${secret}` }, body })
  const signIn = async (url: string) => ((await (await post('session', url.split('=')[1]!)).json()) as { token: string }).token
  t.match(address, /^127\.0\.0\.1:/)
  t.match((await fetch(link())).headers.get('content-security-policy'), /^default-src 'none'; script-src 'sha256-/)
  for (const path of ['state', 'logs/web']) t.equal((await fetch(`http://${address}/api/${path}`)).status, 401)
  t.equal((await post('action', await signIn(link()), '{"verb":"restart","target":"web"}')).status, 403)
  const operator = await signIn(link({ operate: true }))
  for (const body of [
    '{',
    '{"verb":"remove","target":"web"}',
    '{"verb":"scale","target":"web","replicas":-1}',
    ' '.repeat(2_000),
  ])
    t.equal((await post('action', operator, body)).status, 400)
  t.throws(() => worker.dashboard?.link({ operate: true }), { code: 'ERR_SKEIN_FORBIDDEN' })
})

t.test('skein dashboard is read-only with a worker join string, or with --read-only', async (t) => {
  for (const command of [
    skein('dashboard', '--connect', invite.worker),
    skein('dashboard', '--connect', invite.manager, '--read-only'),
  ]) {
    t.equal((await command.next()).access, 'read')
    t.equal(await command.end('SIGTERM'), 0)
  }
})

t.test('a session has the identity and permissions of its access key, even on a worker, until the key is revoked', async (t) => {
  const { url } = worker.dashboard!
  // The addresses in a key's text are not dialled.
  const ann = await openSession(url, (await keyOf('ann', 'deployer')).replace(/@.*/, '@unused.invalid:1'))
  const identity = {
    name: 'key shop/ann · deployer',
    mayOperate: true,
    mayDrain: false,
    mayOpenTerminal: true,
    mayReadJobs: true,
    seesOnlyQueues: false,
  }
  t.strictSame(await (await ann.get('session')).json(), { acceptsKeys: true, identity })
  const state = (await ann.get('state')).body!.pipeThrough(new TextDecoderStream()).getReader()
  let seen = ''
  while (!['services', 'tasks', 'events'].every((table) => seen.includes(`"table":"${table}"`)))
    seen += (await state.read()).value
  t.match(seen, '"shop/cart"')
  const web = await manager.services.get('web')
  t.notMatch(seen, web.id)
  t.equal((await ann.get(`service/${web.id}`)).status, 404)
  t.equal(await ann.perform({ verb: 'scale', target: web.id, replicas: 0 }), 404)
  t.equal(await ann.perform({ verb: 'drain', target: 'w1', version: 1 }), 403)
  t.equal((await ann.get('drain/w1')).status, 403)

  const terminal = ann.terminal(cartTask)
  await once(terminal, 'open')
  terminal.send(Buffer.from('hello\n'))
  t.equal(String((await once(terminal, 'message'))[0]), 'hello\n')
  await t.rejects(once(ann.terminal(cartTask, 'http://127.0.0.1:1'), 'open'), /403/, 'another origin')
  t.equal(await ann.perform({ verb: 'scale', target: cart.id, replicas: 2 }), 200)
  const actions: string[] = []
  for await (const { by, action } of shop.audit()) if (by === 'key shop/ann') actions.push(action)
  for (const action of ['tasks.exec', 'services.scale']) t.ok(actions.includes(action), `${action} is among ${actions.join()}`)

  const closed = once(terminal, 'close')
  await shop.access.revoke('ann')
  await closed
  while (!(await state.read()).done);
  t.equal((await ann.get('state')).status, 401)
})

t.test('a viewer changes nothing, and a session ends when its key expires or it signs out', async (t) => {
  const { url } = manager.dashboard!
  const [brief, key] = [await openSession(url, await keyOf('brief', 'viewer', 4_000)), await keyOf('vic', 'viewer')]
  const untilExpired = (await brief.get('state')).text()
  const [vic, phone] = [await openSession(url, key), await openSession(url, key)]
  t.equal(await vic.perform({ verb: 'restart', target: cart.id }), 403)
  await t.rejects(once(vic.terminal(cartTask), 'open'), /403/)
  const untilSignedOut = (await vic.get('state')).text()
  await vic.signOut()
  await untilSignedOut
  t.strictSame([(await vic.get(`service/${cart.id}`)).status, (await phone.get(`service/${cart.id}`)).status], [401, 200])
  await untilExpired
  t.equal((await brief.get('state')).status, 401)
})

t.test('jobs follow the roles and namespaces of skein queue, and a read-only link is a viewer', async (t) => {
  const { url, link } = manager.dashboard!
  const id = '"'.repeat(256)
  await createQueue(shop, 'mail').add('of the tenant', { id })
  await createQueue(manager, 'shop/mail').add('of the operator', { id })
  const confined = await serveDashboard(shop)
  t.teardown(() => confined.stop())
  const byLink = (address: string) => openSession(address, address.split('=')[1]!)
  // A target is `namespace/queue`. The second is a queue in `default` whose name imitates the first.
  const [own, other] = ['shop/mail', 'default/shop/mail']
  const jobOf = (target: string) => `job/${encodeURIComponent(target)}?id=${id}`
  const app = await openSession(url, await keyOf('app', 'coordinator'))
  for (const [session, target] of [
    [await openSession(url, await keyOf('onlooker', 'viewer')), own],
    [await byLink(link()), own],
    [await byLink(confined.link({ operate: true })), other],
    [app, other],
  ] as const) {
    for (const path of [jobOf(target), `jobs/${target}?state=waiting`, `schedules/${target}`])
      t.equal((await session.get(path)).status, 403)
    for (const action of [{ verb: 'cancelJob', id }, { verb: 'retryJob', id }, { verb: 'promoteJob', id }, { verb: 'retryAll' }])
      t.equal(await session.perform({ ...action, target }), 403)
  }
  t.match(await (await app.get(jobOf(own))).json(), { job: { data: "'of the tenant'" } })
  await createQueue(shop, 'mail').schedule('daily', null, { cron: '@daily' })
  t.match(await (await app.get(`schedules/${own}`)).json(), { rows: [{ id: 'daily', timing: '@daily (UTC)' }] })
  for (const query of ['', 'state=lost', 'state=dead&after=x']) t.equal((await app.get(`jobs/${own}?${query}`)).status, 400)
  t.equal(await app.perform({ verb: 'retryJob', target: own }), 400)
  t.equal(await app.perform({ verb: 'retryJob', target: own, id }), 409)
  await createQueue(shop, 'mail').add('later', { id: 'late', delayMs: 3_600_000 })
  for (const status of [200, 409]) t.equal(await app.perform({ verb: 'promoteJob', target: own, id: 'late' }), status)
  for (const status of [200, 409]) t.equal(await app.perform({ verb: 'cancelJob', target: own, id }), status)
  t.equal((await app.get(`service/${cart.id}`)).status, 403)
  t.equal(await app.perform({ verb: 'restart', target: cart.id }), 403)
  const operator = await byLink(link({ operate: true }))
  t.match(await (await operator.get(jobOf(other))).json(), { job: { state: 'waiting', data: "'of the operator'" } })
})

t.test('a key that is mistyped or sent in the clear is refused with the reason', async (t) => {
  const { url } = manager.dashboard!
  const key = await keyOf('eve', 'viewer')
  t.match(await openSession(url, key.replace(/.@/, '@')), { status: 401, error: /not an access key for this cluster/ })
  t.match(await openSession(url, invite.manager), { status: 401 })
  const proxied = { 'x-forwarded-proto': 'https' }
  t.match(await openSession(url, key, proxied), { status: 403, error: /only over TLS or on loopback/ })
  await using client = await connect(invite.worker)
  await using behind = await serveDashboard(client, { trustedProxies: ['127.0.0.1'] })
  t.equal((await openSession(behind.url, key, proxied)).status, 200)
  t.equal((await openSession(behind.url, key, { 'x-forwarded-proto': 'http' })).status, 403)
  await t.rejects(serveDashboard(client, { tls: { cert: pem, key: 'no key' } }), {
    message: /^dashboard\.tls: expected a certificate/,
  })
  await t.rejects(createPeer({ dashboard: { trustedProxies: ['any'] } }), {
    message: /^dashboard\.trustedProxies\.0: expected an IP/,
  })
})

t.test('sign-in links of a namespaced dashboard are confined to that namespace, from the CLI and from code', async (t) => {
  const command = skein('dashboard', '--connect', invite.manager, '--namespace', 'shop')
  await using served = await serveDashboard(shop)
  const web = await manager.services.get('web')
  for (const url of [(await command.next()).url, served.link({ operate: true })]) {
    const link = await openSession(url, url.split('=')[1]!)
    t.match(await (await link.get('session')).json(), { identity: { mayOperate: true, mayDrain: false } })
    const reads = [`service/${cart.id}`, `service/${web.id}`, 'stack/app', 'stack/*%2Fapp', 'stackRollback/app?to=1', 'drain/w1']
    t.strictSame(await Promise.all(reads.map(async (path) => (await link.get(path)).status)), [200, 404, 403, 403, 403, 403])
    const actions = [
      { verb: 'restart', target: web.id },
      { verb: 'rollbackStack', target: 'app', to: 1, version: 1 },
      { verb: 'activate', target: 'w1' },
    ]
    t.strictSame(await Promise.all(actions.map(link.perform)), [404, 403, 403])
    let seen = await (await link.get('taskUsage/w1?of=node')).text()
    for await (const text of (await link.get('state')).body!.pipeThrough(new TextDecoderStream())) {
      seen += text
      if (['services', 'tasks', 'events'].every((table) => seen.includes(`"table":"${table}"`))) break
    }
    t.notMatch(seen, web.id)
  }
  t.equal(await command.end('SIGTERM'), 0)
})

t.test('a rollback or a drain is refused unless it carries the version of the present plan', async (t) => {
  const url = manager.dashboard!.link({ operate: true })
  const link = await openSession(url, url.split('=')[1]!)
  const deploy = (code: string, more = {}) => {
    const service = { command: ['sh', '-c', `exec sleep 170 # ${code}`], deploy: { update_config: { monitor: '50ms' } } }
    const services = { app: service, ...more }
    return manager.stacks.deploy({ name: 'planned', text: JSON.stringify({ services }) }, { prune: true })
  }
  const planOf = async (path: string): Promise<Plan> => (await (await link.get(path)).json()) as Plan
  await deploy('one', { seed: { command: ['true'], deploy: { mode: 'replicated-job' } } })
  await deploy('two')
  const { id } = await manager.services.get('planned_app')
  t.match((await planOf('stackRollback/planned?to=1')).lines[0], { tone: 'warn', text: /planned_seed does not run again/ })
  for (const [path, action] of [
    [`rollback/${id}?to=1`, { verb: 'rollback', target: id, to: 1 }],
    ['stackRollback/planned?to=1', { verb: 'rollbackStack', target: 'planned', to: 1 }],
  ] as const) {
    const { version } = await planOf(path)
    await deploy(action.verb)
    t.equal(await link.perform({ ...action, version }), 409)
    t.equal(await link.perform(action), 400)
    t.match((await manager.services.get(id)).spec.task.command?.[2], `# ${action.verb}`)
    t.equal(await link.perform({ ...action, version: (await planOf(path)).version }), 200)
    await manager.services.wait([await manager.services.get(id)])
  }
  await manager.stacks.follow('planned')
  t.match((await manager.services.get(id)).spec.task.command?.[2], '# one')
  await manager.stacks.remove('planned')

  const [drain, { version }] = [{ verb: 'drain', target: 'w1' }, await planOf('drain/w1')]
  const pinned = { name: 'pinned', task, placement: { constraints: [`node.id == ${(await manager.nodes.get('w1')).id}`] } }
  await manager.services.create({ ...pinned, update: { monitorMs: 50 } }, { wait: true })
  t.equal(await link.perform({ ...drain, version }), 409)
  t.equal((await manager.nodes.get('w1')).availability, 'active')
  await manager.services.remove('pinned')
  await manager.services.wait([await manager.services.get('web')])
  t.equal(await link.perform({ ...drain, version: (await planOf('drain/w1')).version }), 200)
  t.equal((await manager.nodes.activate('w1')).availability, 'active')
})

t.test('skein dashboard serves TLS, and --read-only also applies to access keys', async (t) => {
  await writeFile(join(dir, 'tls.pem'), pem)
  const command = skein('dashboard', '--connect', invite.manager, '--read-only', '--tls-cert', join(dir, 'tls.pem'))
  const { url } = await command.next()
  t.match(url, /^https:/)
  const dan = await openSession(url, await keyOf('dan', 'deployer'), { 'x-forwarded-for': '10.0.0.2' })
  t.equal((await dan.get('state')).status, 200)
  t.equal(await dan.perform({ verb: 'restart', target: cart.id }), 403)
  t.equal(await command.end('SIGTERM'), 0)
})

t.test('diffs between service versions show no secret values', async (t) => {
  const specOf = (word: string) => ({
    name: 'versioned',
    mode: { replicas: 0 },
    labels: { 'traefik.http.middlewares.a.basicauth.users': `${word}-hush` },
    task: { ...task, command: ['greet', word], env: { TOKEN: `${word}-hush` }, payload: `${word}-hush` },
  })
  await manager.services.create(specOf('one'))
  await manager.services.update('versioned', () => specOf('two'))
  const versions = await manager.services.versions('versioned', { changes: true })
  t.notMatch(JSON.stringify(versions), 'hush')
  t.match(
    versions[0]?.changes?.map(({ path }) => path),
    [/^labels/, 'task.command', 'task.env.TOKEN', 'task.payload'],
  )
  t.match(versions[1]?.changesOnRollback?.[1], { from: ['greet', 'two'], to: ['greet', 'one'] })
  t.notMatch((await manager.services.versions('versioned'))[0], { changes: Array })
})
