/**
 * Tests `OwnCaller`, which routes the API calls of the app that embeds a peer. They go to the peer's own manager if it has one
 * that is not cut off, and otherwise through `relay` to another manager.
 */
import t from 'tap'
import { SkeinError } from '../../../lib/base/errors.js'
import { ManualClock } from '../../../lib/lab/testing/manual-clock.js'
import { OwnCaller, type OwnManager } from '../../../lib/peer/local-caller.js'
import type { ControlCaller, MethodParams, MethodResult } from '../../../lib/protocol/contract/control.js'

const tick = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

/** A fake watch that reports the version it was resumed from, then stays idle until aborted. */
function source(name: string, requests: string[], version: number): ControlCaller {
  return {
    async *stream(_method: 'watch', params: MethodParams<'watch'>, signal: AbortSignal): AsyncGenerator<MethodResult<'watch'>> {
      requests.push(`${name} from ${params.since ?? 'now'}`)
      yield { type: 'mark', version }
      await new Promise((resolve) => signal.addEventListener('abort', resolve, { once: true }))
    },
  } as unknown as ControlCaller
}

t.test('a watch resumes when its peer is promoted, cut off and demoted', async (t) => {
  const clock = new ManualClock()
  const requests: string[] = []
  const state = { isManager: false, isCutOff: false }
  const control = source('itself', requests, 2)
  const own: OwnManager = {
    control,
    get isCutOff() {
      return state.isCutOff
    },
  }
  const stopping = new AbortController()
  const relay = source('others', requests, 1)
  const caller = new OwnCaller({ clock, manager: () => (state.isManager ? own : undefined), relay, stopping: stopping.signal })
  const seen: number[] = []
  const over = (async () => {
    for await (const { version } of caller.stream('watch', {}, undefined)) seen.push(version)
  })()
  const changeState = async (change: Partial<typeof state>): Promise<void> => {
    await tick()
    Object.assign(state, change)
    clock.advance(1_000)
    await tick()
  }
  await changeState({ isManager: true })
  await changeState({ isCutOff: true })
  await changeState({ isCutOff: false })
  await changeState({ isManager: false })
  t.same(requests, ['others from now', 'itself from 1', 'others from 2', 'itself from 1', 'others from 2'])
  t.same(seen, [1, 2, 1, 2, 1])
  stopping.abort()
  await over
  t.equal(clock.pending, 0)
})

t.test('a call that the local manager fails to finish is retried or reported like a remote call', async (t) => {
  const stopped = new SkeinError('ERR_SKEIN_STOPPED', 'made for this test', { what: 'peer' })
  const left = new SkeinError('ERR_SKEIN_LINK_LOST', 'made for this test', { node: 'm1' })
  const rejected = new SkeinError('ERR_SKEIN_NO_QUORUM', 'made for this test', { voters: 3, reachable: 1 })
  const head = { requestId: 'r-1', deadlineMs: 1_000 }
  // Returns the result or error code, and the number of attempts.
  const outcome = async (localError: SkeinError, relayResponse: SkeinError | number, isStopping = false): Promise<unknown> => {
    const requests: string[] = []
    const respondingWith = (response: unknown): ControlCaller =>
      ({
        call: async (_method: string, _params: unknown, { requestId }: typeof head) => {
          requests.push(requestId)
          if (response instanceof Error) throw response
          return response
        },
      }) as unknown as ControlCaller
    const caller = new OwnCaller({
      clock: new ManualClock(),
      manager: () => ({ control: respondingWith(localError), isCutOff: false }),
      relay: respondingWith(relayResponse),
      stopping: isStopping ? AbortSignal.abort() : new AbortController().signal,
    })
    const response = await caller
      .call('kv.put', { key: 'k', value: Buffer.from('v') }, head)
      .catch((error: SkeinError) => error.code)
    return [response, requests.length]
  }
  t.same(await outcome(stopped, 7), [7, 2], 'it was demoted: another manager is asked')
  t.same(await outcome(left, 7), [7, 2], 'a lost connection is retried, which is safe under the same request id')
  t.same(await outcome(left, rejected), ['ERR_SKEIN_OUTCOME_UNKNOWN', 2], 'a later refusal does not settle the first attempt')
  t.same(await outcome(left, 7, true), ['ERR_SKEIN_OUTCOME_UNKNOWN', 1], 'a peer that stops asks nobody else')
  t.same(await outcome(stopped, 7, true), ['ERR_SKEIN_STOPPED', 1])
  t.same(await outcome(rejected, 7), ['ERR_SKEIN_NO_QUORUM', 1])
})
