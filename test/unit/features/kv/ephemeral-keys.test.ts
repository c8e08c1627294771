/** Tests `kv.onLost`. Ephemeral keys are deleted when their writer's lease ends. Here an abort signal stands for each lease. */
import { setImmediate } from 'node:timers/promises'
import t from 'tap'
import { SkeinError } from '../../../../lib/base/errors.js'
import { EphemeralKeys } from '../../../../lib/features/kv/ephemeral-keys.js'

t.test('the loss of a lease is reported once to each listener and to the log, and a stop is not', async (t) => {
  const [warnings, calls]: [string[], string[]] = [[], []]
  const keys = new EphemeralKeys({ warn: (_, message) => warnings.push(message) })
  keys.onLost(() => Promise.reject(new Error('no quorum')))
  keys.onLost(({ code }) => calls.push(code))
  keys.onLost(() => calls.push('disposed'))[Symbol.dispose]()
  const [first, second] = [new AbortController(), new AbortController()]
  for (const key of ['a', 'b']) keys.willWrite(key, first.signal)
  first.abort(new SkeinError('ERR_SKEIN_LEASE_LOST', 'lost', { leaseMs: 1 }))
  await setImmediate()
  keys.willWrite('c', second.signal)
  second.abort(new SkeinError('ERR_SKEIN_STOPPED', 'stopped', { what: 'lease' }))
  await setImmediate()
  t.same(calls, ['ERR_SKEIN_LEASE_LOST'])
  t.match(warnings, [/ephemeral keys .* such as b/, /listener of kv.onLost failed/])
  t.equal(warnings.length, 2)
})
