/**
 * Tests the retry loop and the classification of RPC errors. `unknown` means that the request may have been executed, `refused`
 * that it was rejected before any write, and undefined that the error is final.
 */
import t from 'tap'
import { SkeinError } from '../../../lib/base/errors.js'
import { isDisconnect, retry, retryClassOf } from '../../../lib/base/retry.js'

t.test('errors are classified by code, also those from another copy of skein', async (t) => {
  const foreign = Object.assign(new Error('lost'), { code: 'ERR_SKEIN_LINK_LOST' })
  const busy = new SkeinError('ERR_SKEIN_BUSY', 'busy', { limit: 'calls' })
  const aborted = new SkeinError('ERR_SKEIN_ABORTED', 'aborted', { what: 'call' })
  const errors = [foreign, busy, aborted, new Error('no code'), undefined]
  t.strictSame(errors.map(retryClassOf), ['unknown', 'refused', undefined, undefined, undefined])
  t.strictSame(errors.filter(isDisconnect), [foreign])
})

t.test('retry waits between attempts and returns the first success', async (t) => {
  const steps: string[] = []
  const attempt = async (): Promise<string> => {
    if (steps.push('attempt') < 5) throw new Error('not yet')
    return 'done'
  }
  const wait = async (_: unknown, retries: number): Promise<void> => {
    await Promise.resolve()
    steps.push(`wait ${retries}`)
  }
  t.equal(await retry(attempt, wait), 'done')
  t.strictSame(steps, ['attempt', 'wait 0', 'attempt', 'wait 1', 'attempt'])
})

t.test('retry rejects with the error that its caller gives up with', async (t) => {
  const failure = new Error('failed')
  const giveUp = (cause: unknown) => Promise.reject(new Error('gave up', { cause }))
  await t.rejects(
    retry(() => Promise.reject(failure), giveUp),
    { message: 'gave up', cause: failure },
  )
})
