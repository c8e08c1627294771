/** Reports a scheduled run or a job that returned after its lease had ended. The report needs no lease. */

import { backoffMs } from '../../base/backoff.js'
import { makeId } from '../../base/ids.js'
import { pause } from '../../base/pause.js'
import { retry, retryClassOf } from '../../base/retry.js'
import type { MethodParams } from '../../protocol/contract/control.js'
import type { HolderDeps } from './deps.js'

const deadlineMs = 5_000

/** Repeats the report through an outage, until `withdrawn` aborts. Never rejects. */
export async function reportLateSuccess<V extends 'runs.succeed' | 'queues.endLate'>(
  { caller, clock, random }: HolderDeps,
  method: V,
  report: MethodParams<V>,
  withdrawn: AbortSignal,
): Promise<void> {
  const head = { requestId: makeId(random), deadlineMs }
  await retry(
    () => caller.call(method, report as never, head),
    async (error, retries) => {
      if (retryClassOf(error) === undefined) throw error
      await pause(clock, backoffMs(retries, { firstMs: 50, maxMs: 1_000 }, random), withdrawn)
      withdrawn.throwIfAborted()
    },
  ).catch(() => undefined) // refused or withdrawn, so the work stays lost
}
