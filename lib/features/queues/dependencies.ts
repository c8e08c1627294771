/** Reads the outcomes of a running job's dependencies from the leader, for its handler. */
import { SkeinError } from '../../base/errors.js'
import { makeId } from '../../base/ids.js'
import type { DependencyEnding } from '../../protocol/contract/apps/job-flows.js'
import type { HolderDeps } from '../coordination/deps.js'
import { unexpectedOptionError } from '../coordination/duty-options.js'
import { resultOf } from './results.js'
import type { JobOutcome, Queue } from './types.js'

export interface DependencyDeps extends Pick<HolderDeps, 'caller' | 'random'> {
  readonly queue: string
}

const deadlineMs = 10_000

/**
 * @param hasAny A job without dependencies needs no request.
 * @param of Only the dependencies in this queue.
 */
export async function readOutcomes(
  { caller, random, queue }: DependencyDeps,
  id: string,
  hasAny: boolean,
  of: Pick<Queue, 'name'> | undefined,
): Promise<JobOutcome<never>[]> {
  if (of !== undefined && typeof of?.name !== 'string')
    throw unexpectedOptionError(`queue ${queue}: job ${id}`, 'queue', 'expected what createQueue has returned', of)
  const outcomes: JobOutcome<never>[] = []
  for (let from = hasAny ? 0 : undefined; from !== undefined;) {
    const request: { queue: string; id: string; from: number } = { queue, id, from, ...(of && { of: of.name }) }
    const page = await caller.call('queues.dependencies', request, { requestId: makeId(random), deadlineMs })
    for (const ending of page.items) outcomes.push(outcomeOf(ending))
    from = page.next
  }
  return outcomes
}

function outcomeOf({ queue, ...ending }: DependencyEnding): JobOutcome<never> {
  try {
    return { queue, id: ending.id, status: 'fulfilled', value: resultOf(queue, ending) as never }
  } catch (reason) {
    if (!(reason instanceof SkeinError)) throw reason
    return { queue, id: ending.id, status: 'rejected', reason }
  }
}

export function resultsOf(outcomes: readonly JobOutcome<never>[]): never[] {
  return outcomes.map((outcome) => {
    if (outcome.status === 'rejected') throw outcome.reason
    return outcome.value
  })
}
