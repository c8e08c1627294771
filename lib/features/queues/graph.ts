/** Turns the option `after`, and the prepared jobs that it leads to, into the graph that one write carries. Pure. */
import { sumBy } from '../../base/values/sum.js'
import { type GraphJob, graphLinksMax, type JobGraph, type JobLink, type JobWait, waitsOf } from '../../model/apps/job-flow.js'
import type { NewJob } from '../../model/apps/queue.js'
import { defaultNamespace } from '../../model/tenants/namespace.js'
import { invalidOptionError, unexpectedOptionError } from '../coordination/duty-options.js'
import { bytesOfJob, nameOf, type RequestWeight, tooLarge } from './input.js'
import type { JobRef, WaitOptions } from './types.js'

/** A registered symbol, because a bundler may load skein twice. */
const planOf = Symbol.for('skein.preparedJob')
/** What a prepared job's options, and a link, take in a command. */
const [jobOverheadBytes, linkOverheadBytes] = [28, 4]

interface Plan {
  readonly namespace: string
  readonly queue: string
  readonly job: NewJob
  readonly wait: Wait | undefined
}

/** The validated `after` and `ignoreFailures` of one job. */
export interface Wait {
  readonly after: readonly (Plan | Exclude<JobLink, number>)[]
  readonly ignoresFailures: boolean
}

export const waitOptions = ['after', 'ignoreFailures']

/** Undefined if there is nothing to wait for. @throws {SkeinError} ERR_SKEIN_INVALID_OPTION, ERR_SKEIN_TOO_LARGE */
export function waitOf(label: string, { after, ignoreFailures }: WaitOptions): Wait | undefined {
  if (ignoreFailures !== undefined && typeof ignoreFailures !== 'boolean')
    throw unexpectedOptionError(label, 'ignoreFailures', 'expected true or false', ignoreFailures)
  if (after === undefined && ignoreFailures)
    throw invalidOptionError(label, 'ignoreFailures', 'applies to the jobs in after; set it on the job that waits for them')
  if (after === undefined) return undefined
  if (!Array.isArray(after as unknown)) throw unexpectedOptionError(label, 'after', 'expected an array of jobs or ids', after)
  if (after.length > graphLinksMax) throw tooManyLinks(label, after.length)
  if (after.length === 0) return undefined
  return { after: Array.from(after, (each, at) => linkOf(label, `after.${at}`, each)), ignoresFailures: ignoreFailures === true }
}

function linkOf(label: string, option: string, ref: JobRef | string): Wait['after'][number] {
  if (typeof ref === 'string') return ['', nameOf(label, option, ref)]
  if (typeof ref !== 'object' || ref === null || 'then' in ref)
    throw unexpectedOptionError(
      label,
      option,
      'expected an id, { queue, id }, a prepared job, or what add has resolved with',
      ref,
    )
  if (planOf in ref) return ref[planOf] as Plan
  return [nameOf(label, `${option}.queue`, ref.queue), nameOf(label, `${option}.id`, ref.id)]
}

export function preparedJob(namespace: string | undefined, queue: string, job: NewJob, wait: Wait | undefined): JobRef {
  const plan: Plan = { namespace: namespace ?? defaultNamespace, queue, job, wait }
  const ref = { queue, id: job[0], [planOf]: plan }
  return ref
}

/**
 * @param waits One for each root.
 * @throws {SkeinError} ERR_SKEIN_TOO_LARGE, ERR_SKEIN_INVALID_OPTION for a job of another namespace
 */
export function graphOf(
  label: string,
  namespace: string | undefined,
  waits: readonly (Wait | undefined)[],
): JobGraph | undefined {
  if (waits.every((wait) => wait === undefined)) return undefined
  const [positions, prepared] = [new Map<Plan, number>(), [] as GraphJob[]]
  let links = 0
  const encode = (wait: Wait | undefined): JobWait | null =>
    wait === undefined
      ? null
      : [wait.after.map((each) => ('job' in each ? (positions.get(each) as number) : each)), wait.ignoresFailures]
  // A depth-first search without recursion, because a chain may be long. A plan is listed after its dependencies.
  const stack: { readonly plan: Plan; readonly isLeaving: boolean }[] = []
  const visit = (wait: Wait | undefined): void => {
    links += wait?.after.length ?? 0
    if (links > graphLinksMax) throw tooManyLinks(label, links)
    for (const plan of wait?.after.toReversed() ?? []) if ('job' in plan) stack.push({ plan, isLeaving: false })
  }
  for (const wait of waits.toReversed()) visit(wait)
  for (let next = stack.pop(); next !== undefined; next = stack.pop()) {
    const { plan, isLeaving } = next
    if (isLeaving) positions.set(plan, prepared.push([plan.queue, plan.job, encode(plan.wait)]) - 1)
    else if (plan.namespace !== (namespace ?? defaultNamespace))
      throw invalidOptionError(label, 'after', `job ${plan.job[0]} of queue ${plan.queue} belongs to another namespace`)
    else if (!positions.has(plan)) {
      stack.push({ plan, isLeaving: true })
      visit(plan.wait)
    }
  }
  return { waits: waits.map(encode), prepared }
}

function tooManyLinks(label: string, size: number) {
  return tooLarge(label, 'dependencies', size, graphLinksMax, 'split the graph, or let a job add the rest as its children')
}

/** Each dependency counts as an item, so that a large graph has a request to itself. */
export function weightOfGraph(graph: JobGraph | undefined): RequestWeight {
  if (graph === undefined) return { items: 0, bytes: 0 }
  const links = waitsOf(graph).flatMap(([after]) => after)
  const ofJobs = sumBy(graph.prepared, ([queue, job]) => jobOverheadBytes + Buffer.byteLength(queue) + bytesOfJob(job))
  const ofLinks = sumBy(links, (link) => linkOverheadBytes + (typeof link === 'number' ? 0 : Buffer.byteLength(link.join(''))))
  return { items: links.length, bytes: ofJobs + ofLinks }
}
