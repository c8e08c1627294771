/**
 * Tests skein's emulation of the Docker Engine API on real peers: the swarm, nodes, secrets, configs, networks, events and
 * permissions. `startApi` serves the API for a peer or client, and `filtered` builds Docker's `filters` query parameter.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { text } from 'node:stream/consumers'
import t, { type Test } from 'tap'
import { silentLogger } from '../../../../lib/base/logger.js'
import { connect, type KeyRole } from '../../../../lib/index.js'
import { eventually, freshDir, startPeer } from '../../../support/cluster.js'
import { cliMain } from '../../../support/engine-cli.js'
import { needsDefinition, schemaViolations } from '../../../unit/frontends/docker-api/schema.js'
import { apiAt, filtered, startApi, type TestApi } from '../../../unit/frontends/docker-api/support.js'

t.setTimeout(180_000)
const peer = await startPeer(t, { dir: freshDir(t), name: 'm1' })
const api = await startApi(t, peer)
const base64 = (text: string): string => Buffer.from(text).toString('base64')
const rejection = (status: number, message: RegExp) => ({ status, body: { message } })

async function apiOf(t: Test, url: string): Promise<TestApi> {
  const client = await connect(url, { logger: silentLogger })
  t.teardown(() => client.stop())
  return await startApi(t, client)
}

/** The stream ends with its test. Left open, it would break when the server stops, and readline would throw that error. */
async function eventLines(t: Test, query: string) {
  const input = await api.open(`GET /events?${query}`)
  t.teardown(() => void input.destroy())
  return createInterface({ input })
    .on('error', () => undefined)
    [Symbol.asyncIterator]()
}

async function names(api: TestApi, path: string, filters: Record<string, string[]>): Promise<string[]> {
  const { body } = await api.request(`GET ${path}?${filtered(filters)}`)
  return body.map((each: { Name?: string; Spec: { Name: string } }) => each.Name ?? each.Spec.Name)
}

t.test('the cluster appears as an active swarm, and unsupported requests name the skein command to use', async (t) => {
  t.match(await api.request('HEAD /_ping'), { status: 200, headers: { 'api-version': '1.50', swarm: 'active/manager' } })
  for (const prefix of ['', '/v1.1', '/v1.99']) t.match((await api.request(`GET ${prefix}/version`)).body, { ApiVersion: '1.50' })
  const { Swarm } = (await api.request('GET /info')).body
  t.match(Swarm, { NodeID: peer.id, LocalNodeState: 'active', ControlAvailable: true, Managers: 1 })
  const { TLSInfo } = (await api.request('GET /nodes/m1')).body.Description
  t.strictSame(TLSInfo, Swarm.Cluster.TLSInfo)
  t.match(TLSInfo, { TrustRoot: /^-----BEGIN CERTIFICATE/, CertIssuerSubject: /^M/ })
  t.strictSame((await api.request('GET /swarm')).body.JoinTokens, {
    Worker: await peer.invite('worker'),
    Manager: await peer.invite('manager'),
  })
  const lines = ['init', 'join', 'leave', 'update', 'unlock'].map((action) => `POST /swarm/${action}`)
  for (const line of [
    ...lines,
    'POST /containers/create',
    'POST /containers/a/stop',
    'POST /build',
    'POST /images/create',
    'POST /volumes/create',
  ])
    t.match(await api.request(line), { status: /^(?:409|501|503)$/, body: { message: /`skein \w+/ } }, line)
})

t.test('a node update needs the current version, and a node can be removed once it is down', async (t) => {
  const worker = await startPeer(t, { join: await peer.invite('worker'), name: 'w1', dir: freshDir(t), labels: { old: '1' } })
  await eventually('a ready worker', async () => (await peer.nodes.get('w1')).state === 'ready')
  const { ID, Version, Spec } = (await api.request('GET /nodes/w1')).body
  const update = (spec: object) => api.request(`POST /nodes/w1/update?version=${Version.Index}`, { ...Spec, ...spec })
  t.match(await update({ Role: 'chief' }), rejection(400, /invalid Role/))
  t.equal((await update({ Availability: 'drain', Labels: { '': '' } })).status, 400)
  const both = await Promise.all([0, 1].map(() => update({ Availability: 'pause', Labels: { disk: 'ssd' } })))
  t.match(
    both.sort((a, b) => a.status - b.status),
    [{ status: 200 }, rejection(500, /update out of sequence$/)],
  )
  t.hasStrict(await peer.nodes.get('w1'), { availability: 'pause' })
  t.strictSame((await peer.nodes.get('w1')).labels, { disk: 'ssd' })
  const found = async (filters: Record<string, string[]>) => (await api.request(`GET /nodes?${filtered(filters)}`)).body.length
  t.strictSame(
    [await found({}), await found({ 'node.label': ['disk=ssd'], name: ['w'] }), await found({ role: ['manager'] })],
    [2, 1, 1],
  )
  t.match(await api.request(`GET /nodes?${filtered({ colour: ['red'] })}`), rejection(400, /^invalid filter 'colour'$/))
  t.match(await api.request('GET /nodes/self'), rejection(404, /^node self not found$/))
  t.match(await api.request('DELETE /nodes/m1?force=1'), rejection(400, /must be demoted to worker before removal$/))
  t.match(await api.request('DELETE /nodes/w1'), rejection(400, /is not down and can't be removed$/))
  await worker.stop()
  await eventually('down', async () => (await api.request(`GET /nodes/${ID}`)).body.Status.State === 'down')
  t.equal((await api.request(`DELETE /nodes/${ID}`)).status, 200)
})

for (const kind of ['secret', 'config'] as const)
  t.test(`of a ${kind}, only the labels change`, async (t) => {
    const spec = { Name: 'one', Labels: { a: '1' }, Data: base64('value') }
    const { ID } = (await api.request(`POST /${kind}s/create`, spec)).body
    t.match(await api.request(`POST /${kind}s/create`, spec), rejection(409, /AlreadyExists desc = \w+ one already exists$/))
    const { Version, Spec } = (await api.request(`GET /${kind}s/one`)).body
    t.strictSame(Spec, kind === 'config' ? spec : { Name: 'one', Labels: spec.Labels })
    t.strictSame((await api.request(`GET /${kind}s`)).body[0].Spec, Spec)
    const update = (more: object) => api.request(`POST /${kind}s/${ID}/update?version=${Version.Index}`, { ...spec, ...more })
    t.equal((await update({})).status, 200, 'the same spec keeps the version')
    t.match(await update({ Data: base64('other') }), rejection(400, /only updates to Labels are allowed$/))
    t.equal((await update({ Labels: { b: '2' } })).status, 200)
    t.match(await update({}), rejection(500, /update out of sequence$/))
    t.strictSame(await names(api, `/${kind}s`, { name: ['on'], label: ['b=2'] }), ['one'])
    for (const filters of [{ names: ['on'] }, { label: ['a'] }]) t.strictSame(await names(api, `/${kind}s`, filters), [])
    await peer.services.create({ name: 'user', mode: { replicas: 0 }, task: { command: ['true'], [`${kind}s`]: ['one'] } })
    t.match(await api.request(`DELETE /${kind}s/one`), rejection(400, /'one' is in use by the following service: user$/))
    await peer.services.remove('user')
    t.equal((await api.request(`DELETE /${kind}s/${ID}`)).status, 204)
    t.match(await api.request(`GET /${kind}s/one`), rejection(404, /^\w+ one not found$/))
  })

t.test('a template is kept with a warning, and a secret driver is refused', async (t) => {
  const [Templating, Data] = [{ Name: 'golang' }, base64('{{ .Service.Name }}')]
  t.match((await api.request('POST /configs/create', { Name: 'form', Data, Templating })).body, { Warnings: [/no template/] })
  t.strictSame((await api.request('GET /configs/form')).body.Spec.Templating, Templating)
  t.match(
    await api.request('POST /secrets/create', { Name: 'far', Driver: { Name: 'vault' } }),
    rejection(501, /skein secret create/),
  )
})

t.test('creating a service warns about templated configs, and fails if a template refers to a secret', async (t) => {
  const create = async (kind: 'Config' | 'Secret', Name: string, text: string) => {
    await api.request(`POST /${kind.toLowerCase()}s/create`, { Name, Data: base64(text), Templating: { Name: 'golang' } })
    const ContainerSpec = { Image: `a@sha256:${'0'.repeat(64)}`, [`${kind}s`]: [{ [`${kind}Name`]: Name, File: { Name } }] }
    const response = await api.request('POST /services/create', {
      Name,
      Mode: { Replicated: { Replicas: 0 } },
      TaskTemplate: { ContainerSpec },
    })
    for (const resource of ['service', kind.toLowerCase()]) await api.request(`DELETE /${resource}s/${Name}`)
    return response
  }
  t.match((await create('Config', 'banner', '{{ .Node.ID }}')).body, { Warnings: [/config banner: .*no template/] })
  for (const kind of ['Config', 'Secret'] as const)
    t.match(await create(kind, 'login', 'requirepass {{ secret "pw" }}'), rejection(400, /login: .*no template/))
})

t.test('a network accepts the options that a bridge supports, and warns about the rest', async (t) => {
  const IPAM = { Config: [{ Subnet: '172.30.0.0/24' }, { Subnet: 'fd00::/64' }] }
  const created = await api.request('POST /networks/create', {
    Name: 'back',
    Driver: 'overlay',
    Internal: true,
    Attachable: true,
    IPAM,
  })
  t.match(created, { status: 201, body: { Warning: /ignores the subnet fd00::\/64/ } })
  t.strictSame((await peer.networks.get('back')).engine, { internal: true, subnet: '172.30.0.0/24' })
  t.match((await api.request('GET /networks/back?scope=swarm')).body, {
    Id: created.body.Id,
    Scope: 'swarm',
    Internal: true,
    Attachable: true,
    IPAM,
  })
  t.equal((await api.request('GET /networks/back?scope=local')).status, 404)
  t.match(await api.request('POST /networks/create', { Name: 'back' }), rejection(409, /^network with name back already exists$/))
  t.match(await api.request('POST /networks/create', { Name: 'lan', Driver: 'macvlan' }), rejection(501, /skein network create/))
  await api.request('POST /networks/create', { Name: 'spare' })
  await peer.services.create({ name: 'user', mode: { replicas: 0 }, task: { command: ['true'], networks: ['back'] } })
  t.strictSame(await names(api, '/networks', { scope: ['swarm'] }), ['back', 'default', 'spare', 'ingress'])
  t.strictSame(await names(api, '/networks', { name: ['ac', '^pare'] }), ['back'])
  t.strictSame(await names(api, '/networks', { dangling: ['true'] }), ['spare'])
  t.match(await api.request('DELETE /networks/back'), rejection(400, /is in use by service user$/))
  for (const name of ['default', 'host']) t.match(await api.request(`DELETE /networks/${name}`), rejection(403, /pre-defined/))
  t.strictSame((await api.request(`POST /networks/prune?${filtered({ until: ['1h'] })}`)).body.NetworksDeleted, [])
  t.strictSame((await api.request('POST /networks/prune')).body.NetworksDeleted, ['spare'])
  await peer.services.remove('user')
  t.equal((await api.request('DELETE /networks/back')).status, 204)
})

t.test('the event stream replays past events and continues with live ones, without duplicates', async (t) => {
  const { id, createdAt } = await peer.services.create({
    name: 'ev',
    mode: { replicas: 0 },
    task: { command: ['true'] },
    placement: { constraints: ['node.name==none'] },
  })
  const query = `since=${(createdAt.getTime() / 1000).toFixed(3)}&${filtered({ type: ['service', 'secret'], service: ['ev'] })}`
  const lines = await eventLines(t, query)
  const next = async () => {
    const event = JSON.parse((await lines.next()).value ?? '')
    if (!needsDefinition.skip) t.strictSame(schemaViolations('EventMessage', event), [])
    return [event.Type, event.Action, event.Actor.ID, event.Actor.Attributes]
  }
  t.strictSame(await next(), ['service', 'create', id, { name: 'ev' }])
  await peer.networks.create({ name: 'ev' })
  await peer.services.scale('ev', 2)
  t.strictSame(await next(), ['service', 'update', id, { name: 'ev', 'replicas.new': '2', 'replicas.old': '0' }])
  await peer.services.remove('ev')
  t.strictSame(await next(), ['service', 'remove', id, { name: 'ev' }])
  const secret = await peer.secrets.create({ name: 'ev', data: 'x' })
  t.strictSame(await next(), ['secret', 'create', secret.id, { name: 'ev' }])
  await peer.secrets.remove('ev')
  t.strictSame(await next(), ['secret', 'remove', secret.id, { name: 'ev' }])
  const until = `until=${Date.now() / 1000 + 0.2}&${filtered({ network: ['ev'], type: ['network'] })}`
  t.match(await text(await api.open(`GET /events?${until}`)), /^\{"Type":"network","Action":"create".*"timeNano":\d{19}\}\n$/)
})

t.test('the lifecycle of a task is reported as container events', async (t) => {
  const wanted = filtered({ type: ['container'], label: ['com.docker.swarm.service.name=once'] })
  const lines = await eventLines(t, wanted)
  await peer.services.create({ name: 'once', task: { command: ['sh', '-c', 'exit 3'] }, restart: { when: 'none' } })
  const seen: unknown[] = []
  for await (const line of lines) {
    const { Action, Actor } = JSON.parse(line)
    seen.push([Action, Actor.Attributes.exitCode])
    if (Action === 'die') await peer.services.remove('once')
    if (Action === 'destroy') break
  }
  t.strictSame(seen, [
    ['create', undefined],
    ['start', undefined],
    ['die', '3'],
    ['destroy', undefined],
  ])
})

t.test('the API server has the permissions and namespace of its cluster connection', async (t) => {
  await peer.namespaces.create({ name: 'shop' })
  const withKey = async (role: KeyRole) => apiOf(t, (await peer.access.create({ name: role, role, namespace: 'shop' })).key)
  const [viewer, admin, worker] = [await withKey('viewer'), await withKey('admin'), await apiOf(t, await peer.invite('worker'))]
  const { id } = await peer.configs.create({ name: 'theirs', data: 'x' })
  await admin.request('POST /configs/create', { Name: 'ours', Data: base64('value') })
  t.strictSame(await names(admin, '/configs', {}), ['ours'])
  t.equal((await admin.request(`GET /configs/${id}`)).status, 404)
  const seen = [(await viewer.request('GET /configs/ours')).body, ...(await viewer.request('GET /configs')).body]
  t.strictSame(
    seen.map(({ Spec }) => Spec),
    Array(2).fill({ Name: 'ours', Labels: {} }),
  )
  for (const each of [viewer, admin, worker]) {
    t.strictSame((await each.request('GET /swarm')).body.JoinTokens, { Worker: '', Manager: '' })
    t.equal((await each.request('GET /info')).status, 200)
    t.equal((await each.open('GET /events')).statusCode, 200)
    const { Version, Spec } = (await each.request('GET /nodes/m1')).body
    t.equal((await each.request(`POST /nodes/m1/update?version=${Version.Index}`, Spec)).status, 403)
    t.equal((await each.request('DELETE /nodes/m1')).status, 403)
  }
  const body = { Name: 'ours', Data: base64('value') }
  const lines = [
    'GET /secrets',
    'POST /secrets/create',
    'POST /configs/ours/update?version=1',
    'DELETE /configs/ours',
    'POST /networks/create',
    'GET /distribution/busybox/json',
  ]
  for (const line of lines) t.equal((await viewer.request(line, line.startsWith('POST') ? body : undefined)).status, 403, line)
  await peer.access.revoke('viewer')
  await eventually('the revoked key is refused', async () => (await viewer.request('GET /nodes')).status === 403)
})

t.test(
  'skein docker-socket prints the docker context command, survives a peer restart, and removes its socket on exit',
  async (t) => {
    const [dir, path] = [freshDir(t), join(freshDir(t), 'docker.sock')]
    const first = await startPeer(t, { dir })
    const child = spawn(process.execPath, [cliMain, 'docker-socket', path, '--dir', dir], {
      stdio: ['ignore', 'pipe', 'inherit'],
    })
    t.teardown(() => child.kill('SIGKILL'))
    const [line] = await once(createInterface({ input: child.stdout }), 'line')
    t.equal(line, `docker context create skein --docker host=unix://${path}`)
    const events = createInterface({ input: await apiAt(t, path).open(`GET /events?${filtered({ type: ['network'] })}`) })
    const event = once(events, 'line')
    await first.stop()
    await startPeer(t, { dir, listen: '127.0.0.1:0' })
    await eventually('an answer', async () => (await apiAt(t, path).request('GET /nodes')).status === 200)
    t.equal((await apiAt(t, path).request('POST /networks/create', { Name: 'later' })).status, 201)
    t.match(String(await event), /"name":"later"/)
    events.on('error', () => undefined) // the stream breaks with the server
    child.kill('SIGTERM')
    t.strictSame([await once(child, 'exit'), existsSync(path)], [[0, null], false])
  },
)
