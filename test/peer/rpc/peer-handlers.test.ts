import { setImmediate } from 'node:timers/promises'
import t from 'tap'
import { deferred } from '../../../lib/base/deferred.js'
import type { RpcHandler } from '../../../lib/overlay/transport/index.js'
import { installHandlers } from '../../../lib/peer/rpc/peer-handlers.js'

t.test("a manager that is reading its log relays a client's calls, and keeps those of another manager", async (t) => {
  const [handlers, hasRole] = [new Map<string, RpcHandler>(), deferred()]
  let manager: object | undefined
  const relay = { call: async () => 'relayed', stream: () => 'relayed' }
  installHandlers(handlers, { manager: () => manager, hasRole: hasRole.promise, relay } as never)
  const ask = (role: string): Promise<unknown[]> => {
    const context = { identity: { role, node: 'n' }, link: { remote: '127.0.0.1:1' }, signal: new AbortController().signal }
    const call = { params: { key: 'k' }, requestId: 'r', deadlineMs: 1_000, forwarded: false }
    return Promise.all([
      handlers.get('control.kv.read')?.(call, context as never),
      handlers.get('control.watch')?.({ params: {} }, context as never),
    ])
  }
  t.same(await ask('operator'), ['relayed', 'relayed'])
  const kept = ask('manager')
  await setImmediate()
  manager = { control: { call: async () => 'answered', streamWhileLed: () => 'answered' } }
  hasRole.resolve()
  t.same(await kept, ['answered', 'answered'])
})
