/**
 * Stores a step: what a handler has saved when it postponed its job. Its key-value changes, the job's new data, its children and
 * the wait for them are applied together, or not at all. Every manager applies this. Pure.
 */

import { isSkeinError, SkeinError } from '../../../../base/errors.js'
import { bytes, object, optional, type Read } from '../../../../base/wire/decode.js'
import { partsOfJobKey } from '../../../../model/apps/job-flow.js'
import { asText, type JobFlow, type JobRecord, jobKey } from '../../../../model/apps/queue.js'
import type { StoreDraft } from '../../draft.js'
import { checkWrittenJobs } from './capacity.js'
import { addGraph, jobGraph } from './flows.js'
import { type KeyChanges, tryToChangeKeys } from './key-changes.js'
import { postponeJob } from './transitions.js'

/** The only root of `graph` is the job itself. */
export const jobStep = object({ data: optional(bytes), graph: optional(jobGraph) })

interface StepReport {
  readonly delayMs: number
  readonly keys?: KeyChanges
  readonly step?: Read<typeof jobStep>
}

/** Stores the step, or changes nothing and returns the reason. The reason is stored, so its wording belongs to the feature level. */
export function tryToSaveStep(
  draft: StoreDraft,
  job: JobRecord,
  { delayMs, keys, step: { data, graph } = {} }: StepReport,
  namespace: string | undefined,
): string | undefined {
  const queue = partsOfJobKey(jobKey(job.queue, job.id)).name
  let rejection: string | undefined
  try {
    draft.part((part) => {
      rejection = keys && tryToChangeKeys(part, keys, namespace)
      if (rejection !== undefined) return
      const postpone = ([flow]: readonly (JobFlow | undefined)[]): void =>
        postponeJob(part, { ...job, data: data === undefined ? job.data : asText(data), flow }, delayMs)
      const root = { queue, id: job.id, wait: graph?.waits[0] ?? null, earlier: job.flow }
      if (graph === undefined) postpone([job.flow])
      else addGraph(part, namespace, [root], graph.prepared, postpone)
      if (graph !== undefined || (data?.length ?? 0) > job.data.length) checkWrittenJobs(part, namespace, queue)
    })
    return rejection
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error
    return `the step was refused: ${reasonOf(error)} (${error.code})`
  }
}

function reasonOf(error: SkeinError): string {
  if (isSkeinError(error, 'ERR_SKEIN_NOT_FOUND')) return `${error.detail.ref} does not exist`
  if (isSkeinError(error, 'ERR_SKEIN_PRECONDITION')) return `${error.detail.name} would wait for itself`
  if (isSkeinError(error, 'ERR_SKEIN_TOO_LARGE')) return `too many ${error.detail.what}, at most ${error.detail.limit}`
  return 'its namespace has reached a quota'
}
