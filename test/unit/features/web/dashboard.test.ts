/**
 * Tests the web dashboard without a browser: its task and service rows, the patches sent to the page, one-time login links, and
 * the checks on a request's transport and origin. A row's `tone` selects its status colour, and its `verbs` are the actions
 * offered.
 */
import t from 'tap'
import { routeUrls, runRow } from '../../../../lib/features/web/dashboard/detail-rows.js'
import { accessTokenIn } from '../../../../lib/features/web/dashboard/key-sessions.js'
import { LinkKeyAuth, linkLifetimeMs } from '../../../../lib/features/web/dashboard/link-key-auth.js'
import type { NodeRow } from '../../../../lib/features/web/dashboard/protocol.js'
import { jobRow } from '../../../../lib/features/web/dashboard/queue-rows.js'
import { eventRow, problemRows, serviceRow, taskRows } from '../../../../lib/features/web/dashboard/rows.js'
import { replicasOf, sortedNodes, sortedServices, tilesOf } from '../../../../lib/features/web/dashboard/summary.js'
import { DashboardTables } from '../../../../lib/features/web/dashboard/tables.js'
import { isOwnOrigin, isPrivate } from '../../../../lib/features/web/dashboard/transport.js'
import type { ProblemList, QueueJobSummary, Service, Task } from '../../../../lib/index.js'

/**
 * The defaults of a task, which is one attempt to run a slot (a replica). `current` means that it has the service's current spec.
 */
const running = { service: 's', serviceName: 'web', slot: 1, desired: 'running', observed: 'running', why: '', current: true }
const failed = { observed: 'failed', desired: 'shutdown', why: 'exit 1' } as const

function rowsOf(tasks: readonly Partial<Task>[], wallMs = 0) {
  return taskRows(
    tasks.map((task, id) => ({ ...running, id: String(id), createdAt: new Date(0), updatedAt: new Date(0), ...task }) as Task),
    wallMs,
  )
}

t.test('a replica counts once while its task is being replaced', async (t) => {
  const tasks = [{ observed: 'pending' }, { away: true }, { slot: 2, observed: 'starting' }, { slot: 2 }] as const
  t.strictSame(
    replicasOf(rowsOf(tasks)).map(({ state }) => state),
    ['pending', 'running'],
  )
})

t.test('reasons lose their terminal codes, and the marks that reorder text', async (t) => {
  const why = '\x1b[31mno\x1b[0m \u202edatabase'
  const at = new Date(0)
  const texts = [
    rowsOf([{ ...failed, why }])[0]?.why,
    eventRow({ id: 1, at, kind: 'task', action: 'failed', name: 'web.1', detail: why, text: '' }).detail,
    problemRows({ items: [{ id: 'a', detail: why, since: at }], omitted: 0 } as unknown as ProblemList)[0]?.detail,
    runRow({ state: 'failed', startedAt: at, why } as Parameters<typeof runRow>[0]).why,
    jobRow({ at, errors: [{ message: why }] } as unknown as QueueJobSummary).error,
  ]
  t.strictSame(new Set(texts), new Set(['no database']))
})

t.test('a drained node comes before the active ones, so that the overview shows it', async (t) => {
  const nodes = [
    { name: 'm1', role: 'manager' },
    { name: 'w1' },
    { name: 'w2', availability: 'drain' },
    { name: 'w3', state: 'down' },
  ]
  const rows = nodes.map((node) => ({ role: 'worker', state: 'ready', availability: 'active', ...node }) as NodeRow)
  t.equal(
    sortedNodes(rows, [])
      .map(({ name }) => name)
      .join(),
    'w3,w2,m1,w1',
  )
})

t.test('a slot shows its live tasks, and a failure for as long as it matters', async (t) => {
  // Columns: the tasks (newest first), the milliseconds since they changed, and the expected rows as `tone state why`.
  const cases: [Partial<Task>[], number, string[]][] = [
    [[{}, failed, failed], 0, ['warn restarted last attempt: exit 1']],
    [[{}, failed], 60_000, ['ok running']],
    [[{}, { ...failed, current: false }], 0, ['ok running']],
    [[{ observed: 'ready' }, failed], 60_000, ['warn restarting last attempt: exit 1']],
    [[{}, { ...failed, slot: 2, exhausted: true }], 0, ['ok running', 'bad failed exit 1; it will not be restarted']],
    [[{ observed: 'starting' }, { desired: 'shutdown' }], 0, ['busy starting', 'off stopping']],
    [[{ away: true }], 0, ['warn unreachable the node is down']],
    [[{ observed: 'complete' }], 0, []],
  ]
  for (const [tasks, wallMs, expected] of cases)
    t.strictSame(
      rowsOf(tasks, wallMs).map(({ tone, state, why }) => `${tone} ${state} ${why}`.trim()),
      expected,
    )
})

t.test('thousands of tasks become a few tiles, and a single failure stays visible', async (t) => {
  const pending = { observed: 'pending', why: 'no room' } as const
  const rows = rowsOf([failed, ...Array.from({ length: 5_000 }, (_, at) => ({ slot: at + 2, ...(at >= 3_000 && pending) }))])
  t.strictSame(
    tilesOf(rows).map(({ count }) => count),
    [1, 2_000, 3_000],
  )
})

t.test('a slow reader gets one patch with only the net change', async (t) => {
  const tables = new DashboardTables()
  const stop = new AbortController()
  const rows = (ids: string) => [...ids].map((id) => ({ id, why: '' }))
  const patches = tables.patches(stop.signal)
  tables.replace('faults', rows('ab'))
  t.strictSame((await patches.next()).value, { table: 'faults', set: rows('ab'), removed: [] })
  tables.replace('faults', rows('abc'))
  tables.replace('faults', rows('ad'))
  t.strictSame((await patches.next()).value, { table: 'faults', set: rows('d'), removed: ['b'] })
  tables.replace('faults', rows('ad'))
  stop.abort()
  await t.rejects(patches.next(), { name: 'AbortError' })
})

t.test('a login link key works once, expires, and is not a session token', async (t) => {
  let nowMs = 0
  const admission = new LinkKeyAuth({ now: () => nowMs })
  const [key, late] = [admission.newKey('read'), admission.newKey('operate')]
  t.equal(admission.accessOf(key), undefined)
  const { token } = admission.redeem(key) as { token: string }
  t.equal(admission.redeem(key), 'unknown')
  nowMs = linkLifetimeMs + 1
  t.equal(admission.redeem(late), 'expired')
  t.equal(admission.accessOf(token), 'read')
})

t.test('restarts count the failures of one version, and not its rollouts or moves', async (t) => {
  const moved = { observed: 'shutdown', desired: 'shutdown' } as const
  // Columns: the running task's spec version, its attempt number in the slot, the earlier tasks still on record, and the count
  // shown. Tasks that are no longer on record count as failures in version 1. In a later version they only add a `+`.
  const cases: [specVersion: number, generation: number, earlier: Partial<Task>[], string][] = [
    [1, 1, [], '0'],
    [1, 3, [failed, moved], '1'],
    [2, 3, [failed, { ...failed, specVersion: 1 }], '1'],
    [1, 40, [failed, failed], '39'],
    [2, 40, [failed, failed], '2+'],
  ]
  for (const [specVersion, generation, earlier, expected] of cases) {
    const tasks = [{}, ...earlier].map((task, at) => ({ specVersion, generation: generation - at, ...task }))
    t.equal(rowsOf(tasks)[0]?.restarts, expected)
  }
})

function rowOf({ spec, ...state }: Omit<Partial<Service>, 'spec' | 'rollout'> & { spec?: object; rollout?: object }, wallMs = 0) {
  const input = { id: state.name ?? 'web', name: 'web', desired: 2, running: 2, spec: { task: {}, ...spec }, ...state }
  return serviceRow(input as Service, wallMs)
}

t.test('a service shows its present state, and offers only what the cluster would accept', async (t) => {
  const scaled = { spec: { autoscale: { min: 0, max: 4 } }, scaling: { changedAt: new Date(0), reason: 'a request' } }
  const undone = { phase: 'rolled-back', rollback: { isAutomatic: true } }
  // Columns: the service, its expected row as `tone state: verbs`, and the milliseconds since it was last scaled.
  const cases: [Parameters<typeof rowOf>[0], string, wallMs?: number][] = [
    [{}, 'ok running: scale restart stop'],
    [{ desired: 0, running: 0 }, 'off no replicas: scale stop'],
    [{ spec: { mode: 'global' } }, 'ok running: restart stop'],
    [{ spec: { mode: { job: {} } }, job: { state: 'scheduled', completed: 0 } }, 'off scheduled: run stop'],
    [scaled, 'ok running: restart stop'],
    [{ ...scaled, asleep: true, desired: 0, running: 0, rollout: undone }, 'off asleep: stop'],
    [{ ...scaled, running: 0 }, 'busy waking: restart stop'],
    [{ ...scaled, running: 0 }, 'bad not running: restart stop', 60_000],
    [{ rollout: { phase: 'updating', canary: { state: 'waiting' } } }, 'busy canary: promote abort scale restart stop'],
    [{ rollout: { phase: 'paused' } }, 'warn paused: resume scale restart stop'],
    [{ rollout: undone }, 'warn rolled back: scale restart stop'],
    [{ rollout: undone, running: 0 }, 'bad not running: scale restart stop'],
    [{ desired: 0, running: 0, stopped: { by: '', at: new Date(0) } }, 'off stopped: start'],
  ]
  for (const [state, expected, wallMs] of cases) {
    const row = rowOf(state, wallMs)
    t.equal([`${row.tone} ${row.state}:`, ...row.verbs].join(' '), expected)
  }
})

t.test('services in trouble come first, also if all their tasks run', async (t) => {
  const rows = [rowOf({ name: 'a', desired: 0 }), rowOf({ name: 'b' }), rowOf({ name: 'c', running: 0 }), rowOf({ name: 'd' })]
  const problem = { id: 'route', rank: 0, tone: 'bad', title: '', detail: '', remedy: '', about: ['d'] } as const
  t.equal(
    sortedServices(rows, [problem])
      .map(({ name }) => name)
      .join(''),
    'dcba',
  )
})

t.test('a route’s URL has the scheme of its host, and the port of the peer', async (t) => {
  const routes = [{ host: 'a.test', tls: 'acme' as const }, { host: 'a.test', path: '/api' }, { host: 'b.test' }]
  t.strictSame(routeUrls(routes, { http: 8080, https: 443 }), ['https://a.test/', 'https://a.test/api', 'http://b.test:8080/'])
})

const isTrusted = (address: string): boolean => address === '10.0.0.1'

t.test('a request is private over TLS, on loopback, or if a trusted proxy reports HTTPS', async (t) => {
  const https = { host: 'ops.test', 'x-forwarded-proto': 'https' }
  const cases: [from: string, headers: Record<string, string>, boolean, encrypted?: boolean][] = [
    ['127.0.0.1', { host: '127.0.0.1:80' }, true],
    ['::ffff:127.0.0.1', { host: 'localhost' }, true],
    ['::1', { host: '[::1]:80' }, true],
    ['10.0.0.2', { host: 'ops.test' }, true, true],
    ['10.0.0.1', https, true],
    ['10.0.0.2', { host: 'localhost' }, false],
    ['10.0.0.2', https, false],
    ['127.0.0.1', https, false],
    ['127.0.0.1', { host: 'localhost.example.test' }, false],
    ['127.0.0.1', { host: '127.0.0.1:80', 'x-forwarded-for': '10.0.0.2' }, false],
    ['10.0.0.1', { host: 'ops.test' }, false],
    ['10.0.0.1', { ...https, 'x-forwarded-proto': 'https, http' }, false],
    ['10.0.0.1', { ...https, 'x-forwarded-proto': 'http' }, false, true],
  ]
  for (const [remoteAddress, headers, expected, encrypted = false] of cases)
    t.equal(
      isPrivate({ headers, socket: { remoteAddress, encrypted } }, isTrusted),
      expected,
      JSON.stringify([remoteAddress, headers]),
    )
})

t.test('a WebSocket’s origin must be the page’s own, port included', async (t) => {
  const behind = { host: '10.0.0.9:8800', origin: 'https://ops.test', 'x-forwarded-host': 'ops.test' }
  const cases: [from: string, headers: Record<string, string>, boolean][] = [
    ['::1', { host: 'localhost:8800', origin: 'http://localhost:8800' }, true],
    ['::1', { host: 'ops.test:443', origin: 'https://ops.test' }, true],
    ['10.0.0.1', behind, true],
    ['10.0.0.2', behind, false],
    ['::1', { host: 'localhost:8800', origin: 'http://localhost:8801' }, false],
    ['::1', { host: 'localhost:8800', origin: 'null' }, false],
    ['::1', { host: 'localhost:8800' }, false],
  ]
  for (const [remoteAddress, headers, expected] of cases)
    t.equal(isOwnOrigin({ headers, socket: { remoteAddress } }, isTrusted), expected, JSON.stringify([remoteAddress, headers]))
})

t.test('only the secret part of an access key is used', async (t) => {
  // An access key's token begins with `SKN-A1-`. `SKN-1-` begins a node's join token, which is not accepted.
  const texts = ['skein://SKN-A1-a-b@host:1', 'SKN-A1-a-b', 'skein://SKN-1-a-b@host:1', 'SKN-A1-a/b', 'link']
  t.strictSame(texts.map(accessTokenIn), ['SKN-A1-a-b', 'SKN-A1-a-b', undefined, undefined, undefined])
})
