/** Tests the client's errors for mistaken options, such as a number in place of the options object. */
import t from 'tap'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import { transactionBytesMax } from '../../../../lib/model/apps/kv.js'
import type { ControlCaller } from '../../../../lib/protocol/contract/control.js'
import { clusterOver } from '../../../support/cluster-over.js'

const code = 'ERR_SKEIN_INVALID_OPTION'
const spec = { name: 'web', task: { command: ['run'] } }

/** A client over a fake manager. It records the RPC methods that it sends. */
function open() {
  const sent: string[] = []
  const caller = {
    async call(method: string) {
      sent.push(method)
      return { id: 'id-web', version: 1, spec }
    },
    stream: (method: string) => void sent.push(method),
  } as unknown as ControlCaller
  const cluster = clusterOver(caller, new ManualClock())
  return { ...cluster, sent }
}

t.test('a call with a number as its options is rejected, and sends nothing', async (t) => {
  const { kv, nodes, services, tasks, watch, follow, sent } = open()
  const number = 5 as never
  const calls = [
    ['kv.put', 'ttlMs', () => kv.put('k', 'v', number)],
    ['kv.delete', 'ifVersion', () => kv.delete('k', number)],
    ['kv.increment', 'ttlMs', () => kv.increment('k', 1, number)],
    ['kv.watch', 'since', () => kv.watch('k', number)],
    ['services.hold', 'forMs', () => services.hold('web', number)],
    ['services.rollback', 'to', () => services.rollback('web', number)],
    ['nodes.drain', 'timeoutMs', () => nodes.drain('w1', number)],
    ['services.converge', 'deadlineMs', () => void services.converge('web', number)],
    ['services.logs', 'tail', () => services.logs('web', number)],
    ['tasks.logs', 'tail', () => tasks.logs('web.1', number)],
    ['watch', 'since', () => watch(number)],
    ['follow', 'deadlineMs', () => follow([], number)],
  ] as const
  for (const [name, option, call] of calls) {
    const message = `${name}: expected its options as an object, got 5; did you mean { ${option}: 5 }?`
    await t.rejects(async () => await call(), { code, message })
  }
  t.same(sent, [])
})

t.test('an undefined condition, and a Map or Set as JSON, are rejected and send nothing', async (t) => {
  const { kv, services, namespaces, sent } = open()
  const [o, rejection] = [{ ifVersion: undefined }, { code, detail: { option: 'ifVersion' } }]
  await t.rejects(kv.put('k', 'v', o), rejection)
  await t.rejects(kv.putJson('k', 1, o), rejection)
  await t.rejects(kv.delete('k', o), rejection)
  await t.rejects(services.restart('web', o), rejection)
  await t.rejects(namespaces.update('team', { version: undefined }), { code, detail: { option: 'version' } })
  for (const items of [new Map([[1, 2]]), new Set([1])])
    await t.rejects(kv.putJson('k', { items }), { code, message: /Map or Set/ })
  t.same(sent, [])
  await kv.putJson('k', [{}, new Map()])
  t.same(sent, ['kv.put'])
})

t.test('the index that Array.map passes as a second argument is accepted', async (t) => {
  const { kv, nodes, services } = open()
  for (const call of [kv.delete, nodes.drain, services.logs, services.get])
    await t.resolves(Promise.all(['a', 'b'].map(call as (name: string) => Promise<unknown>)))
})

t.test('a truthy wait that is not true is rejected by every call that can wait', async (t) => {
  const { services, nodes, sent } = open()
  const calls: Record<string, (o: object) => Promise<unknown>> = {
    'services.create': (o) => services.create(spec, o),
    'services.ensure': (o) => services.ensure(spec, o),
    'services.remove': (o) => services.remove('web', o),
    'services.replace': (o) => services.replace('web', spec, 1, o),
    'services.update': (o) => services.update('web', (same) => same, o),
    'services.scale': (o) => services.scale('web', 1, o),
    'services.restart': (o) => services.restart('web', o),
    'services.rollback': (o) => services.rollback('web', o),
    'services.resumeRollout': (o) => services.resumeRollout('web', o),
    'nodes.drain': (o) => nodes.drain('w1', o),
  }
  for (const [name, call] of Object.entries(calls)) {
    for (const wait of [false, undefined, null, 0]) await call({ wait })
    sent.length = 0
    await t.rejects(call({ wait: 'yes' }), { code, message: `${name}: wait: expected true or false, got 'yes'` })
    t.same(sent, [])
  }
})

t.test('an error names the public call and its own option, not the underlying RPC method', async (t) => {
  const { kv, services, sent } = open()
  const rejection = (call: string, option: string) => ({ code, message: new RegExp(`^${call}: ${option}: `), detail: { option } })
  for (const ttlMs of [0, -1, -0.5, '5', null, Number.POSITIVE_INFINITY])
    await t.rejects(kv.put('k', 'v', { ttlMs: ttlMs as number }), rejection('kv.put', 'ttlMs'))
  await t.rejects(kv.put('k', 'v', { ephemeral: 'yes' as never }), rejection('kv.put', 'ephemeral'))
  await t.rejects(kv.put('k', 'v', { ttlMs: 1, ifVersion: -1 }), rejection('kv.put', 'ifVersion'))
  await t.rejects(kv.put(1 as never, 'v', { ttlMs: 1 }), rejection('kv.put', 'key'))
  await t.rejects(kv.put('k', undefined as never, { ttlMs: 1 }), rejection('kv.put', 'value'))
  await t.rejects(kv.put('k', new Uint8Array(transactionBytesMax), { ttlMs: 1 }), {
    code: 'ERR_SKEIN_TOO_LARGE',
    message: /^kv.put: /,
  })
  await t.rejects(services.hold('web', { forMs: -1 }), rejection('services.hold', 'forMs'))
  await t.rejects(services.rollback('web', { to: -1 }), rejection('services.rollback', 'to'))
  t.throws(() => kv.watch('k', { since: 'absent' as never }), rejection('kv.watch', 'since'))
  t.throws(() => services.logs('web', { tail: -1 }), rejection('services.logs', 'tail'))
  t.same(sent, [])
})

t.test('kv.put points to putJson for a value that is neither text nor bytes', async (t) => {
  for (const value of [1, { theme: 'dark' }]) await t.rejects(open().kv.put('k', value as never), { code, message: /putJson/ })
})
