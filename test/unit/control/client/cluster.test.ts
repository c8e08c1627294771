/**
 * Tests the client's validation of arguments and options, before any call is sent. `clusterOver` builds the public API over a
 * fake RPC caller.
 */
import t from 'tap'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import type { CallHead } from '../../../../lib/protocol/contract/call.js'
import type { ControlCaller } from '../../../../lib/protocol/contract/control.js'
import { clusterOver } from '../../../support/cluster-over.js'

t.test('an invalid deadline or request id is refused by name before the call is sent', async (t) => {
  const heads: CallHead[] = []
  const caller = { call: async (_method: string, _params: unknown, head: CallHead) => void heads.push(head) }
  const { kv } = clusterOver(caller as unknown as ControlCaller, new ManualClock())
  for (const deadlineMs of [0, -1, Number.NaN, 3_600_001, Number.POSITIVE_INFINITY])
    await t.rejects(kv.get('x', { deadlineMs }), {
      code: 'ERR_SKEIN_INVALID_OPTION',
      message: /^deadlineMs: .*3600000/,
      detail: { option: 'deadlineMs', got: deadlineMs },
    })
  for (const requestId of ['', 'x'.repeat(129)])
    await t.rejects(kv.put('x', '1', { requestId }), {
      code: 'ERR_SKEIN_INVALID_OPTION',
      message: /^requestId: .*128/,
      detail: { option: 'requestId', got: requestId },
    })
  t.same(heads, [])
  await kv.put('x', '1', { deadlineMs: 3_600_000, requestId: 'x'.repeat(128) })
  t.match(heads, [{ deadlineMs: 3_600_000, requestId: 'x'.repeat(128) }])
})

t.test('a controller given as a signal is refused with the remedy', async (t) => {
  const { kv } = clusterOver({ call: async () => t.fail('no call may be sent') } as unknown as ControlCaller, new ManualClock())
  await t.rejects(kv.get('k', { signal: new AbortController() as never }), { message: /^kv.get: signal: .*controller's signal/ })
})

t.test('a key with a lone surrogate is refused', async (t) => {
  const caller = { call: async () => t.fail('no call may be sent') }
  const { kv } = clusterOver(caller as unknown as ControlCaller, new ManualClock())
  const cut = 'user:😀'.slice(0, 6)
  for (const call of [kv.get(cut), kv.put(cut, '1'), kv.delete(cut)] as readonly Promise<unknown>[])
    await t.rejects(call as Promise<void>, { code: 'ERR_SKEIN_INVALID_OPTION', message: /key: expected whole characters/ })
})

t.test('every call refuses unknown options by name before sending, and accepts the shared options', async (t) => {
  const requests: string[] = []
  const caller = {
    call: async (method: string) => {
      requests.push(method)
      if (method.endsWith('.list')) return { items: [], version: 1, stale: false, more: false }
      if (method === 'tasks.why') return { task: { why: '' }, history: [] }
      return { id: 'id-web', why: '', version: 1, createdAt: new Date(0), updatedAt: new Date(0), name: 'web', labels: {}, spec }
    },
    stream(method: string) {
      requests.push(method)
      return { [Symbol.asyncIterator]: () => ({ next: async () => ({ done: true }) }) }
    },
  } as unknown as ControlCaller
  const spec = { name: 'web', task: { command: ['run'] } }
  const cluster = clusterOver(caller, new ManualClock())
  const { services, tasks, nodes, secrets, configs, networks, kv } = cluster
  const first = async (items: () => AsyncIterable<unknown>): Promise<unknown> => await items()[Symbol.asyncIterator]().next()
  // JavaScript callers, and options objects built elsewhere, escape the type checks.
  const calls: Readonly<Record<string, (o: object) => Promise<unknown>>> = {
    'services.create': (o) => services.create(spec, o),
    'services.get': (o) => services.get('web', o),
    'services.list': (o) => services.list({}, o),
    'services.remove': (o) => services.remove('web', o),
    'services.update': (o) => services.update('web', (same) => same, o),
    'services.replace': (o) => services.replace('web', spec, 1, o),
    'services.scale': (o) => services.scale('web', 1, o),
    'services.restart': (o) => services.restart('web', o),
    'services.endpoints': (o) => services.endpoints('web', o),
    'services.converge': (o) => first(() => services.converge('web', o)),
    'services.logs': (o) => first(() => services.logs('web', o)),
    'tasks.get': (o) => tasks.get('web.1', o),
    'tasks.list': (o) => tasks.list({}, o),
    'tasks.why': (o) => tasks.why('web.1', o),
    'tasks.logs': (o) => first(() => tasks.logs('web.1', o)),
    'nodes.get': (o) => nodes.get('w1', o),
    'nodes.list': (o) => nodes.list(o),
    'nodes.drain': (o) => nodes.drain('w1', o),
    'nodes.pause': (o) => nodes.pause('w1', o),
    'nodes.activate': (o) => nodes.activate('w1', o),
    'nodes.label': (o) => nodes.label('w1', {}, o),
    'nodes.promote': (o) => nodes.promote('w1', o),
    'nodes.demote': (o) => nodes.demote('w1', o),
    'nodes.remove': (o) => nodes.remove('w1', o),
    'secrets.create': (o) => secrets.create({ name: 'a', data: 'b' }, o),
    'secrets.list': (o) => secrets.list({}, o),
    'secrets.update': (o) => secrets.update('a', { labels: {} }, o),
    'configs.remove': (o) => configs.remove('a', o),
    'networks.create': (o) => networks.create({ name: 'a' }, o),
    'networks.list': (o) => networks.list({}, o),
    'kv.get': (o) => kv.get('k', o),
    'kv.put': (o) => kv.put('k', 'v', o),
    'kv.delete': (o) => kv.delete('k', o),
    'kv.list': (o) => first(() => kv.list('k', o)),
    watch: (o) => first(() => cluster.watch(o)),
    follow: (o) => first(() => cluster.follow([], o)),
    status: (o) => cluster.clusterStatus(o),
    invite: (o) => cluster.invite('worker', o),
    'tokens.rotate': (o) => cluster.tokens.rotate('worker', o),
    'ca.show': (o) => cluster.ca.show(o),
  }
  for (const [name, call] of Object.entries(calls)) {
    const rejection = { code: 'ERR_SKEIN_INVALID_OPTION', detail: { option: 'singal' }, message: /did you mean signal\?/ }
    // An unknown option is accepted if its value is undefined. The error `taken` shows that the call succeeded.
    await t.rejects(
      async () => await call({ singal: undefined, signal: undefined }).then(() => Promise.reject(new Error('taken'))),
      {
        message: 'taken',
      },
    )
    requests.length = 0
    await t.rejects(async () => await call({ singal: new AbortController().signal }), rejection, name)
    t.same(requests, [], `${name} asks nobody`)
  }
  await kv.get('k', { requestId: 'r-1', deadlineMs: 1_000 })
  const shared = { signal: new AbortController().signal, requestId: 'r-2', deadlineMs: 1_000 }
  for (const name of ['services.converge', 'services.logs', 'tasks.logs', 'watch'])
    await t.resolves(async () => await calls[name]?.(shared), `${name} lets the options of other calls pass`)
  const read = {
    id: 'id-a',
    version: 1,
    createdAt: new Date(0),
    updatedAt: new Date(0),
    name: 'a',
    sizeBytes: 1,
    data: Buffer.of(1),
  }
  for (const kind of [secrets, configs])
    await t.resolves(
      kind.update('a', { ...read, labels: { zone: 'eu' } }),
      'an update accepts the read-only fields of a fetched object',
    )
  const found = await Promise.all(['web', 'api'].map(services.get as (name: string, index: number) => Promise<unknown>))
  t.equal(found.length, 2, 'the index that `map` passes in place of options is accepted')
  await t.rejects(networks.create({ name: 'a', lables: {} } as never), {
    code: 'ERR_SKEIN_INVALID_OPTION',
    detail: { option: 'lables' },
  })
  const { id, version, createdAt, updatedAt, labels } = await networks.get('a')
  await networks.create({ ...{ id, version, createdAt, updatedAt, labels }, name: 'b' })
})
