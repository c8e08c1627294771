/**
 * Tests that `raceLasting` and `AbortSignal.any`, which replace `Promise.race` and `AbortSignal.any`, leak no memory when one input is
 * long-lived.
 */
import t from 'tap'
import { raceLasting } from '../../../../lib/base/async/race-lasting.js'
import { retainedBytes } from '../../../support/retained-bytes.js'

const [rounds, calls] = [12, 2_000]

async function bytesPerCall(call: () => unknown): Promise<number> {
  const runRounds = async (count: number): Promise<number> => {
    for (let round = 0; round < count; round++) {
      await Promise.all(Array.from({ length: calls }, call))
      await retainedBytes()
    }
    return await retainedBytes()
  }
  const before = await runRounds(5)
  return ((await runRounds(rounds)) - before) / (rounds * calls)
}

t.test('a long-lived promise retains no finished race, and still settles pending races', async (t) => {
  const [lasting, never] = [Promise.withResolvers<string>(), Promise.withResolvers<void>().promise]
  const open = raceLasting(never, lasting.promise)
  const bytes = await bytesPerCall(() => raceLasting(Promise.resolve(1), lasting.promise))
  t.ok(bytes < 50, `${bytes} bytes per race`)
  await t.rejects(raceLasting(Promise.reject(new Error('work')), lasting.promise), /work/)
  lasting.resolve('stopped')
  t.same([await open, await raceLasting(never, lasting.promise)], ['stopped', 'stopped'])
  await t.rejects(raceLasting(never, Promise.reject(new Error('lasting'))), /lasting/)
})

t.test('a long-lived signal retains no unused derived signal, and still aborts those in use', async (t) => {
  const lasting = new AbortController()
  const [derived, heard] = [AbortSignal.any([lasting.signal]), Promise.withResolvers<void>()]
  AbortSignal.any([derived]).addEventListener('abort', () => heard.resolve(), { once: true })
  const bytes = await bytesPerCall(() => void AbortSignal.any([derived]))
  t.ok(bytes < 25, `${bytes} bytes per signal`)
  lasting.abort('stopped')
  t.equal(derived.reason, 'stopped')
  await heard.promise
})
