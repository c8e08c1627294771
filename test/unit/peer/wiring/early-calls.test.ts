/**
 * Tests `repeatEarlyCalls`, which handles API calls that reach a manager before it has loaded its state. A client's calls are
 * relayed to other managers, and those still pending are repeated locally once the manager is ready. Aborting `opened` signals
 * that it is ready.
 */
import { once } from 'node:events'
import { setImmediate } from 'node:timers/promises'
import t from 'tap'
import { SkeinError } from '../../../../lib/base/errors.js'
import type { RpcHandler } from '../../../../lib/overlay/transport/index.js'
import { repeatEarlyCalls } from '../../../../lib/peer/wiring/early-calls.js'

t.test("a starting manager relays a client's calls, holds those of a manager, and issues no certificate", async (t) => {
  const opened = new AbortController()
  const respond = async (): Promise<string> => (opened.signal.aborted ? 'answered' : 'relayed')
  const handlers = new Map<string, RpcHandler>([
    ['control.kv.get', respond],
    ['join.credential', respond],
  ])
  handlers.set('control.watch', async function* () {
    yield await respond()
  })
  repeatEarlyCalls(handlers, opened.signal)
  const call = (method: string, role: string) =>
    handlers.get(method)?.({}, { identity: { role }, signal: new AbortController().signal } as never)
  const request = (role: string): Promise<unknown[]> =>
    Promise.all([call('control.kv.get', role), (call('control.watch', role) as AsyncGenerator).next().then(({ value }) => value)])
  t.same(await request('operator'), ['relayed', 'relayed'])
  await t.rejects(call('join.credential', 'newcomer') as Promise<void>, { message: /still starting/ })
  const held = request('manager')
  await setImmediate()
  opened.abort()
  t.same(await held, ['answered', 'answered'])
  t.equal(await call('join.credential', 'newcomer'), 'answered')
})

t.test('a write whose relay was interrupted reports an unknown outcome, not a refusal', async (t) => {
  const opened = new AbortController()
  const put: RpcHandler = async (_value, { signal }) => {
    if (!opened.signal.aborted) await once(signal, 'abort')
    throw new SkeinError('ERR_SKEIN_NO_QUORUM', 'no leader', { voters: 3, reachable: 1 })
  }
  const handlers = new Map([['control.kv.put', put]])
  repeatEarlyCalls(handlers, opened.signal)
  const context = { identity: { role: 'operator' }, signal: new AbortController().signal }
  const call = handlers.get('control.kv.put')?.({ params: {}, requestId: 'r', deadlineMs: 1, forwarded: false }, context as never)
  await setImmediate()
  opened.abort()
  await t.rejects(call as Promise<void>, { code: 'ERR_SKEIN_OUTCOME_UNKNOWN', detail: { requestId: 'r' } })
})
