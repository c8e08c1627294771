/** The records, wire forms and limits of flows, in which queue jobs wait for other jobs. */

import { sumBy } from '../../base/values/sum.js'
import { isName, isNewJob, type JobDependency, type JobFlow, type JobRecord, type NewJob } from './queue.js'

/**
 * The most dependencies of one job, and dependents of one job. One command handles that many, and more would stall every manager
 * for a large part of an election timeout.
 */
export const linksMax = 20_000
/** The most dependencies in one write. Each takes up to 17 values, and a connection accepts 210,000 values in one request. */
export const graphLinksMax = 10_000
/** The heap of one dependency in the record and the index, besides its key. */
export const linkBytes = 400

/** A position in `JobGraph.prepared`, or a job by name. The queue '' is that of the job that waits. */
export type JobLink = number | readonly [queue: string, id: string]
export type JobWait = readonly [after: readonly JobLink[], ignoresFailures: boolean]
export type GraphJob = readonly [queue: string, job: NewJob, wait: JobWait | null]

/** What some jobs, the graph's roots, wait for. The request that carries the graph names the roots. */
export interface JobGraph {
  /** One for each root. */
  readonly waits: readonly (JobWait | null)[]
  /** Jobs that are added together with the first job that waits for them. Each links only to earlier positions. */
  readonly prepared: readonly GraphJob[]
}

export function isJobGraph(value: unknown): value is JobGraph {
  const { waits, prepared } = (value ?? {}) as Record<keyof JobGraph, unknown>
  if (!Array.isArray(waits) || !Array.isArray(prepared) || Math.max(waits.length, prepared.length) > graphLinksMax) return false
  const isGraphJob = (each: unknown, at: number): boolean =>
    isTuple(each, 3) && isName(each[0]) && isNewJob(each[1]) && isWait(each[2], at)
  if (!waits.every((wait) => isWait(wait, prepared.length)) || !prepared.every(isGraphJob)) return false
  return sumBy(waitsOf({ waits, prepared }), ([after]) => after.length) <= graphLinksMax
}

function isWait(value: unknown, positions: number): boolean {
  if (value === null) return true
  if (!isTuple(value, 2) || !Array.isArray(value[0]) || typeof value[1] !== 'boolean') return false
  return value[0].every((link: unknown) =>
    typeof link === 'number'
      ? Number.isInteger(link) && link >= 0 && link < positions
      : isTuple(link, 2) && (link[0] === '' || isName(link[0])) && isName(link[1]),
  )
}

function isTuple(value: unknown, length: number): value is readonly unknown[] {
  return Array.isArray(value) && value.length === length
}

export function waitsOf({ waits, prepared }: JobGraph): readonly JobWait[] {
  return [...waits, ...prepared.map(([, , wait]) => wait)].filter((wait) => wait !== null)
}

/** The dependencies that a job still needs. A dead job keeps needing them, because it may be retried. */
export function neededBy(job: JobRecord | undefined): readonly JobDependency[] | undefined {
  return job?.flow === undefined || job.state === 'cancelled' ? undefined : job.flow.after
}

/** How a job looks to those that wait for it. A cancelled job is `open` until its handler has stopped. */
export function progressOfDependency(job: JobRecord | undefined): 'open' | 'completed' | 'failed' {
  if (job === undefined || job.hold !== undefined) return 'open'
  if (job.state === 'completed') return 'completed'
  return job.state === 'dead' || job.state === 'cancelled' ? 'failed' : 'open'
}

export function bytesOfFlow(flow: JobFlow | undefined): number {
  return flow === undefined ? 0 : sumBy(flow.after, ([key]) => key.length + linkBytes)
}

/** The queue's name within its namespace, and the job's id. */
export function partsOfJobKey(key: string): { readonly name: string; readonly id: string } {
  const cut = key.indexOf('\0')
  return { name: key.slice(key.lastIndexOf('\x01', cut) + 1, cut), id: key.slice(cut + 1) }
}
