/**
 * Tests `CallQueue`, which limits a client's concurrent calls to the cluster and queues the rest. The limit starts at 128 and
 * adapts to latency. Lease renewals bypass the queue. The harness only provides a manual clock.
 */
import { setImmediate } from 'node:timers/promises'
import t from 'tap'
import { CallQueue } from '../../../../lib/control/client/connection/call-queue.js'
import type { CallHead } from '../../../../lib/protocol/contract/call.js'
import type { ControlCaller } from '../../../../lib/protocol/contract/control.js'
import { openHarness } from '../../protocol/store/harness.js'

t.test('a queued call keeps its original bytes and its deadline, and a rejected or aborted one is never sent', async (t) => {
  const { clock } = await openHarness({ seed: 1 })
  const [responded, sent] = [Promise.withResolvers<void>(), [] as string[]]
  const call = async (_: string, { key, value }: { key?: string; value?: Uint8Array }, { deadlineMs }: CallHead) => {
    if (key !== 'first') sent.push(`${key} ${String(value)} ${deadlineMs}`)
    await responded.promise
  }
  const queue = new CallQueue({ call } as unknown as ControlCaller, clock)
  const [value, cancel] = [Buffer.from('a'), new AbortController()]
  const put = (key: string, o: Partial<CallHead> = {}) =>
    queue.call('kv.put', { key, value }, { requestId: key, deadlineMs: 10_000, ...o })
  // These calls fill the limit, so the next three are queued. A call may be queued for half of its deadline.
  const first = Array.from({ length: 128 }, () => put('first'))
  const hasty = t.rejects(put('hasty', { deadlineMs: 2_000 }), { code: 'ERR_SKEIN_BUSY', message: /not sent/ })
  const aborted = t.rejects(put('aborted', { signal: cancel.signal }), { code: 'ERR_SKEIN_ABORTED' })
  const patient = put('patient')
  value.write('b')
  void queue.call('leases.renew', { lease: 'l' }, { requestId: 'r', deadlineMs: 5 })
  cancel.abort()
  clock.advance(1_000)
  await setImmediate()
  responded.resolve()
  await Promise.all([...first, hasty, aborted, patient])
  // Each entry is `key value deadlineMs`. The first is the lease renewal, which has no key or value.
  t.same(sent, ['undefined undefined 5', 'patient a 9000'])
})

t.test('the calls in flight double while responses are prompt, and fall back when they are slow', async (t) => {
  const { clock } = await openHarness({ seed: 1 })
  const [inFlight, deadlines] = [[] as (() => void)[], new Set<number>()]
  const call = (_method: string, _params: object, { deadlineMs }: CallHead) => {
    deadlines.add(deadlineMs)
    return new Promise<void>((respond) => inFlight.push(respond))
  }
  const queue = new CallQueue({ call } as unknown as ControlCaller, clock)
  /**
   * Makes `calls` calls at once. Each round responds to all calls in flight after the next latency. Returns the number in flight
   * in each round.
   */
  async function roundsOf(calls: number, latenciesMs: readonly number[]): Promise<number[]> {
    for (let count = 0; count < calls; count++)
      void queue.call('kv.delete', { key: 'k' }, { requestId: 'r', deadlineMs: 100_000 })
    const sizes: number[] = []
    for (const latencyMs of latenciesMs) {
      sizes.push(inFlight.length)
      clock.advance(latencyMs)
      for (const respond of inFlight.splice(0)) respond()
      await setImmediate()
    }
    return sizes
  }
  // The response to a call that was queued raises the limit by one if it took under a second, and otherwise lowers it by one. The
  // limit stays between 128 and 900.
  t.same(await roundsOf(3_080, [5, 5, 5, 5, 5, 2_000, 2_000, 5]), [128, 128, 256, 512, 900, 900, 128, 128])
  t.same(await roundsOf(200, [5, 5]), [128, 72], 'the next burst starts small again')
  // The time that a queued call has left is rounded down to tenths of its deadline.
  t.same([...deadlines], [100_000, 90_000], 'waiting calls get equal deadlines, so they can be batched')
})
