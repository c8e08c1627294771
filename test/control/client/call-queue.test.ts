import { setImmediate } from 'node:timers/promises'
import t from 'tap'
import { deferred } from '../../../lib/base/async/deferred.js'
import { CallQueue } from '../../../lib/control/client/connection/call-queue.js'
import type { CallHead } from '../../../lib/protocol/contract/call.js'
import type { ControlCaller } from '../../../lib/protocol/contract/control.js'
import { openHarness } from '../../protocol/store/harness.js'

t.test('a waiting call keeps its bytes and its deadline, and one that is refused or aborted is never sent', async (t) => {
  const { clock } = await openHarness({ seed: 1 })
  const [answered, sent] = [deferred(), [] as string[]]
  const call = async (_: string, { key, value }: { key?: string; value?: Uint8Array }, { deadlineMs }: CallHead) => {
    if (key !== 'first') sent.push(`${key} ${String(value)} ${deadlineMs}`)
    await answered.promise
  }
  const queue = new CallQueue({ call } as unknown as ControlCaller, clock)
  const [value, cancel] = [Buffer.from('a'), new AbortController()]
  const put = (key: string, o: Partial<CallHead> = {}) =>
    queue.call('kv.put', { key, value }, { requestId: key, deadlineMs: 10_000, ...o })
  const first = Array.from({ length: 900 }, () => put('first'))
  const hasty = t.rejects(put('hasty', { deadlineMs: 2_000 }), { code: 'ERR_SKEIN_BUSY', message: /not sent/ })
  const aborted = t.rejects(put('aborted', { signal: cancel.signal }), { code: 'ERR_SKEIN_ABORTED' })
  const patient = put('patient')
  value.write('b')
  void queue.call('leases.renew', { lease: 'l' }, { requestId: 'r', deadlineMs: 5 })
  cancel.abort()
  clock.advance(1_000)
  await setImmediate()
  answered.resolve()
  await Promise.all([...first, hasty, aborted, patient])
  t.same(sent, ['undefined undefined 5', 'patient a 9000'])
})
