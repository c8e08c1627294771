/**
 * The autoscaler's decision for one service. Each scaling target, such as CPU or request rate, recommends a replica count, and
 * the highest wins. The service scales up at once, but down only after `downAfterMs`. With `min: 0`, an idle service sleeps: it
 * is scaled to zero until it is needed.
 */
import { type Autoscale, type AutoscaleRecord, autoscaleDefaults, type ScalingObstacle } from '../../../model/spec/autoscale.js'
import type { Resources } from '../../../model/spec/resources.js'
import { type QueueBacklog, type Recommendation, recommendReplicas, type ServiceLoad } from './recommend.js'

/** One service as the tables show it. */
export interface ScalableService {
  readonly name: string
  readonly autoscale: Autoscale
  /** The stored decision: the present replica count, and any obstacle that keeps the service from following its load. */
  readonly count: AutoscaleRecord
  readonly reserve: Resources
  readonly backlog?: QueueBacklog | undefined
  readonly running: number
  readonly isGrowing: boolean
  /** For how long the service has had its count. */
  readonly countAgeMs?: number
  /** A task has just started, so its CPU use may come from startup rather than load. */
  readonly hasYoungTask: boolean
  /** The fewest replicas while the service is awake. */
  readonly least: number
  /** How many of the current replicas must not be removed now. It reads every task, so it is called only before scaling down. */
  needed?(): number
  /** The only replica runs a new version that is not serving, and a second replica could run the last good version. */
  readonly lacksStandIn?: boolean
  /** A new version has not yet run successfully, and needs a replica to do so. */
  readonly isOnTrial: boolean
  /** Undefined if the namespace has capacity for that many replicas. */
  overQuota(replicas: number): string | undefined
}

/** What a leader remembers of a service between two decisions. A new leader has none, and so waits before it shrinks. */
export interface ScalingHistory {
  /**
   * A sliding-window maximum: the recommendations of the last `downAfterMs` that exceed all later ones, highest first. 0 allows
   * sleep.
   */
  readonly peaks: readonly Peak[]
  readonly replicas: number
  readonly cpuHighSinceMs: number | undefined
  readonly jobsEnded?: number | undefined
  /** The obstacle that was found last, and since when. */
  readonly found: { readonly text: string | undefined; readonly sinceMs: number }
}

interface Peak extends Pick<Recommendation, 'replicas' | 'reason'> {
  readonly atMs: number
}

export interface AutoscaleDecision {
  readonly replicas: number
  readonly reason: string
  readonly obstacle: ScalingObstacle | undefined
  /** The service sleeps if the proxies confirm that it has been idle for `downAfterMs`. */
  readonly maySleep: boolean
  readonly history: ScalingHistory
}

/** While a task has just started, CPU use must stay high for this long. A shorter time would mistake startup for load. */
const startupMs = 6_000
/** An obstacle is recorded, and withdrawn, after this long. A shorter time would write an event for every start of a task. */
const obstacleMs = 10_000

const standIn: Recommendation = {
  target: 'requestsPerSecond',
  replicas: 2,
  reason: 'clients wait, so the last good version starts beside the new one',
}

/** @param nowMs Any monotonic time. */
export function decideCount(
  service: ScalableService,
  load: ServiceLoad,
  was: ScalingHistory | undefined,
  nowMs: number,
): AutoscaleDecision {
  const { autoscale, count, least } = service
  const { replicas } = count
  const before = historyAt(was, count, nowMs)
  if (replicas === 0) return decideAsleep(service, before)
  const all = [
    ...recommendReplicas({ ...service, replicas }, load),
    ...(service.lacksStandIn && load.requestsPerSecond > 0 ? [standIn] : []),
  ]
  const isCpuHigh = all.some((each) => each.target === 'cpu' && each.replicas > replicas)
  const cpuHighSinceMs = isCpuHigh ? (before.cpuHighSinceMs ?? nowMs) : undefined
  const isStartup = service.hasYoungTask && cpuHighSinceMs !== undefined && nowMs - cpuHighSinceMs < startupMs
  const adjusted = all.map((each) => (each.target === 'cpu' && isStartup ? { ...each, replicas } : each))
  const missing = all.find((each) => each.missing !== undefined)?.missing
  const highest = adjusted.reduce<Pick<Recommendation, 'replicas' | 'reason'>>(
    (best, each) => (each.replicas > best.replicas || best.reason === '' ? each : best),
    { replicas: 0, reason: '' },
  )
  // An idle task still uses some CPU and memory, so a recommendation of 1 can count as idle. Queued jobs or a non-zero custom
  // metric need a replica even without requests.
  const { jobs = 0, ended: jobsEnded } = service.backlog ?? {}
  const hasJobs = jobs > 0 || jobsEnded !== (before.jobsEnded ?? jobsEnded)
  const isQuiet = highest.replicas <= 1 && missing === undefined && !hasJobs && !(load.metric && load.metric.total > 0)
  const latest = { replicas: isQuiet ? 0 : Math.max(1, highest.replicas), reason: highest.reason, atMs: nowMs }
  const { downAfterMs = autoscaleDefaults.downAfterMs } = autoscale
  const peaks = [...before.peaks.filter((peak) => peak.replicas > latest.replicas && nowMs - peak.atMs < downAfterMs), latest]
  const peak = peaks[0] as Peak
  const wanted = latest.replicas > replicas ? latest.replicas : Math.min(replicas, peak.replicas)
  const needed = Math.max(least, wanted) < replicas ? Math.min(replicas, service.needed?.() ?? 0) : 0
  const bounded = Math.min(autoscale.max, Math.max(least, wanted, needed))
  const { most, quota } = withinQuota(service, bounded)
  const found = quota ?? obstacleOf(service, missing, latest.replicas)
  const text = found?.text
  const history = {
    ...before,
    peaks,
    jobsEnded,
    cpuHighSinceMs,
    found: text === before.found.text ? before.found : { text, sinceMs: nowMs },
  }
  return {
    replicas: most,
    reason: reasonFor(service, { wanted, bounded, latest, peak }),
    obstacle: quota !== undefined || nowMs - history.found.sinceMs >= obstacleMs ? found : count.obstacle,
    maySleep: autoscale.min === 0 && peak.replicas === 0 && !service.isOnTrial,
    history,
  }
}

/** The present count is the first recommendation of a new leader, and of a service that was woken. */
function historyAt(was: ScalingHistory | undefined, { replicas, obstacle }: AutoscaleRecord, nowMs: number): ScalingHistory {
  if (was !== undefined && was.replicas > 0)
    return replicas === was.replicas ? was : { ...was, replicas, cpuHighSinceMs: undefined }
  const peaks = [{ replicas, reason: '', atMs: nowMs }]
  const found = { text: obstacle?.text, sinceMs: nowMs }
  return { peaks, replicas, found, cpuHighSinceMs: undefined }
}

function decideAsleep({ isOnTrial, autoscale, backlog }: ScalableService, history: ScalingHistory): AutoscaleDecision {
  const byJob = (backlog?.jobs ?? 0) > 0 ? `woken by a job in queue ${autoscale.queue?.name}` : ''
  const reason = isOnTrial ? 'woken to prove a new version' : byJob
  return { replicas: reason === '' ? 0 : 1, reason, obstacle: undefined, maySleep: false, history }
}

/** The most replicas up to `wanted` that the namespace has capacity for. */
function withinQuota({ name, count, overQuota }: ScalableService, wanted: number): { most: number; quota?: ScalingObstacle } {
  if (wanted <= count.replicas || overQuota(wanted) === undefined) return { most: wanted }
  let [fits, exceeds] = [count.replicas, wanted]
  while (exceeds - fits > 1) {
    const middle = Math.floor((fits + exceeds) / 2)
    if (overQuota(middle) === undefined) fits = middle
    else exceeds = middle
  }
  return { most: fits, quota: { kind: 'quota', text: `${name} cannot grow beyond ${fits} replicas: ${overQuota(exceeds)}` } }
}

function obstacleOf(service: ScalableService, missing: string | undefined, wanted: number): ScalingObstacle | undefined {
  const { name, autoscale, running } = service
  // A slow start is no obstacle while its clients still wait.
  const isOverdue = (service.countAgeMs ?? 0) + obstacleMs >= (autoscale.wakeTimeoutMs ?? autoscaleDefaults.wakeTimeoutMs)
  if (autoscale.min === 0 && running === 0 && isOverdue)
    return { kind: 'wake', text: `${name} is awake, but no task has become ready for its clients; see skein service ps ${name}` }
  if (missing !== undefined) return { kind: 'figures', text: `${missing}, so ${name} does not shrink` }
  if (wanted > autoscale.max)
    return {
      kind: 'max',
      text: `the load needs more than the ${autoscale.max} replicas of max; raise it with skein service autoscale ${name} --max N`,
    }
  return undefined
}

function reasonFor(
  { autoscale, count, least }: ScalableService,
  { wanted, bounded, latest, peak }: { wanted: number; bounded: number; latest: Peak; peak: Peak },
): string {
  if (bounded > count.replicas) return bounded > wanted ? `availability.minRunning needs ${least} replicas` : latest.reason
  const seconds = (autoscale.downAfterMs ?? autoscaleDefaults.downAfterMs) / 1_000
  return peak.reason === ''
    ? 'one replica serves a service without a target'
    : `${peak.reason}; no more were needed for ${seconds} s`
}
