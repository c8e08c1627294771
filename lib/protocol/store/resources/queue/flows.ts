/**
 * Adds graphs of jobs, and checks them. Every manager applies this. Pure.
 *
 * Every dependency exists for as long as a job needs it, and the dependencies never form a cycle. A write is checked after its jobs
 * are in the tables, where they already protect their dependencies from eviction. A rejection rolls it back.
 */

import { SkeinError } from '../../../../base/errors.js'
import { badMessage, type Reader } from '../../../../base/wire/decode.js'
import { isJobGraph, type JobGraph, type JobWait, linksMax, neededBy, partsOfJobKey } from '../../../../model/apps/job-flow.js'
import { keyIn } from '../../../../model/apps/lease.js'
import { type JobDependency, type JobFlow, type JobRecord, jobKey } from '../../../../model/apps/queue.js'
import type { StoreDraft } from '../../draft.js'
import { appendJobs } from './new-jobs.js'
import type { QueueView } from './tables.js'

export const jobGraph: Reader<JobGraph> = (value, path) => {
  if (isJobGraph(value)) return value
  throw badMessage(path, 'a graph of jobs', value)
}

/** A job that is new, or gets more dependencies. */
export interface GraphRoot {
  readonly queue: string
  readonly id: string
  readonly wait: JobWait | null
  readonly earlier?: JobFlow | undefined
}

/**
 * Adds the prepared jobs that the roots wait for, except those whose id exists. So a repeated graph adds nothing.
 * @param writeRoots Writes the roots' records with these flows.
 * @throws {SkeinError} ERR_SKEIN_NOT_FOUND, ERR_SKEIN_PRECONDITION for a cycle, ERR_SKEIN_TOO_LARGE, ERR_SKEIN_OVER_QUOTA
 */
export function addGraph(
  draft: StoreDraft,
  namespace: string | undefined,
  roots: readonly GraphRoot[],
  prepared: JobGraph['prepared'],
  writeRoots: (flows: readonly (JobFlow | undefined)[]) => void,
): void {
  const { queues } = draft.tables
  const keyOf = (queue: string, id: string): string => jobKey(keyIn(namespace, queue), id)
  const keys = prepared.map(([queue, [id]]) => keyOf(queue, id))
  const flowOf = ({ queue, wait, earlier }: Omit<GraphRoot, 'id'>): JobFlow | undefined => {
    if (wait === null || wait[0].length === 0) return earlier
    const after = new Map<string, boolean>(earlier?.after)
    for (const link of wait[0])
      after.set(typeof link === 'number' ? (keys[link] as string) : keyOf(link[0] || queue, link[1]), wait[1])
    return { after: [...after] satisfies JobDependency[], isHeld: false }
  }
  const written = roots.map(({ queue, id }) => keyOf(queue, id))
  // Only a root that other jobs already wait for can close a cycle through the jobs of earlier writes.
  const mayReachEarlier = written.some((key) => queues.dependencies.countDependentsOf(key) > 0)
  const fresh = positionsToAdd(queues, roots, prepared, keys)
  for (const [name, positions] of Map.groupBy(fresh, (at) => prepared[at]?.[0] as string)) {
    const jobs = positions.map((at) => prepared[at] as JobGraph['prepared'][number])
    appendJobs(
      draft,
      namespace,
      name,
      jobs.map(([queue, job, wait]) => ({ job, flow: flowOf({ queue, wait }) })),
    )
  }
  writeRoots(roots.map(flowOf))
  for (const at of fresh) written.push(keys[at] as string)
  for (const key of written) checkLinks(queues, key)
  const onCycle = findCycle(queues, written, mayReachEarlier ? undefined : new Set(written))
  if (onCycle === undefined) return
  const name = nameOfJob(onCycle)
  const message = `${name} would wait for itself, directly or through other jobs; remove the cycle from after`
  throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'cycle', reason: 'not-applicable', name })
}

/** In ascending order. A prepared job is added only if a job that is written waits for it. */
function positionsToAdd(
  queues: QueueView,
  roots: readonly GraphRoot[],
  prepared: JobGraph['prepared'],
  keys: readonly string[],
): readonly number[] {
  const [wanted, fresh] = [new Set<number>(), new Map<string, number>()]
  const want = (wait: JobWait | null | undefined): void => {
    for (const link of wait?.[0] ?? []) if (typeof link === 'number') wanted.add(link)
  }
  for (const { wait } of roots) want(wait)
  for (let at = prepared.length - 1; at >= 0; at--) {
    const key = keys[at] as string
    if (!wanted.has(at) || fresh.has(key) || queues.job(key) !== undefined) continue
    fresh.set(key, at)
    want(prepared[at]?.[2])
  }
  return [...fresh.values()].reverse()
}

function checkLinks(queues: QueueView, key: string): void {
  const after = neededBy(queues.job(key)) ?? []
  if (after.length > linksMax) throw tooMany(key, 'dependencies', after.length)
  for (const [dependency] of after) {
    const dependents = queues.dependencies.countDependentsOf(dependency)
    if (dependents > linksMax) throw tooMany(dependency, 'dependents', dependents)
    if (queues.job(dependency) !== undefined) continue
    const ref = nameOfJob(dependency)
    const message = `${nameOfJob(key)} cannot wait for ${ref}, which was never added, was removed, or is no longer retained; use prepare to add both together`
    throw new SkeinError('ERR_SKEIN_NOT_FOUND', message, { kind: 'job', ref })
  }
}

function tooMany(key: string, what: string, size: number): SkeinError {
  const message = `${nameOfJob(key)}: ${size} ${what}, at most ${linksMax}; put further jobs in between`
  return new SkeinError('ERR_SKEIN_TOO_LARGE', message, { what, size, limit: linksMax })
}

/** Whether a cancelled job can wait for its dependencies again. It has not protected them since. */
export function canRelink(queues: QueueView, job: JobRecord): boolean {
  const [own, after] = [jobKey(job.queue, job.id), job.flow?.after.map(([key]) => key) ?? []]
  if (after.some((key) => queues.job(key) === undefined || queues.dependencies.countDependentsOf(key) >= linksMax)) return false
  const reached = new Set(after)
  for (const key of reached) for (const [next] of neededBy(queues.job(key)) ?? []) reached.add(next)
  return !reached.has(own)
}

/** A depth-first search without recursion, because a chain may be long. Returns a job on a cycle. */
function findCycle(queues: QueueView, starts: readonly string[], within: ReadonlySet<string> | undefined): string | undefined {
  const isOnPath = new Map<string, boolean>()
  const stack = starts.map((key) => ({ key, isLeaving: false }))
  for (let next = stack.pop(); next !== undefined; next = stack.pop()) {
    const { key, isLeaving } = next
    if (isLeaving) isOnPath.set(key, false)
    else if (isOnPath.get(key)) return key
    else if (!isOnPath.has(key) && (within?.has(key) ?? true)) {
      isOnPath.set(key, true)
      stack.push({ key, isLeaving: true })
      for (const [dependency] of neededBy(queues.job(key)) ?? []) stack.push({ key: dependency, isLeaving: false })
    }
  }
  return undefined
}

/** The text is stored with a rejection, so rewording it needs a new feature level. */
function nameOfJob(key: string): string {
  const { name, id } = partsOfJobKey(key)
  return `job ${id} of queue ${name}`
}
