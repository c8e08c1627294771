/** The autoscaling settings of a service, and its stored autoscaling state. */
import { SkeinError } from '../../base/errors.js'

/** Every target is for one replica. With several targets, the one that asks for the most replicas wins. */
export interface Autoscale {
  /** The minimum number of replicas. With 0, an idle service sleeps, and the next request, connection or job wakes it. */
  readonly min: number
  /** The maximum number of replicas, at least 1. */
  readonly max: number
  /** Target CPU usage, in percent of `resources.reserve.cpus`, such as 70. */
  readonly cpu?: number
  /** Memory, in percent of `resources.reserve.memoryBytes`. */
  readonly memory?: number
  /** Requests a second, as the proxies count them. */
  readonly requestsPerSecond?: number
  /** A Prometheus gauge that each task reports. */
  readonly metric?: AutoscaleMetric
  /** The jobs of a queue, which the service's tasks run. */
  readonly queue?: AutoscaleQueue
  /** Milliseconds for which the load must stay low before the service shrinks or sleeps. Default 300,000. */
  readonly downAfterMs?: number
  /** With `min: 0`: milliseconds that a request or connection waits for a replica. Default 60,000. */
  readonly wakeTimeoutMs?: number
}

/** Scales a service by a gauge that its own tasks serve over HTTP. */
export interface AutoscaleMetric {
  /** The gauge's name, such as `jobs_waiting`. */
  readonly name: string
  /** The value that one replica should report. */
  readonly target: number
  /** Where the task serves its metrics. Default '/metrics'. */
  readonly path?: string
  /** The port on which it serves them, by number or by its name in `ports`. Default: the first TCP port. */
  readonly port?: number | string
}

/** Scales a service by the number of jobs in a queue. */
export interface AutoscaleQueue {
  /** A queue in the service's namespace. */
  readonly name: string
  /** The waiting and active jobs for each replica. Default 10. */
  readonly target?: number
}

export const autoscaleDefaults = { downAfterMs: 300_000, wakeTimeoutMs: 60_000, metricPath: '/metrics', queueTarget: 10 } as const

/** The proxy ends a request after five minutes without a byte, so a longer wait would have no effect. */
export const wakeTimeoutMsMax = 300_000

/** The reasons why autoscaling cannot follow the load. `ScalingObstacle.kind` explains each. */
export const scalingObstacleKinds = ['max', 'quota', 'figures', 'sleep', 'wake'] as const

/** Why a service does not have the replicas that its load asks for. */
export interface ScalingObstacle {
  /**
   * `max`, `quota`: that limit keeps the service from growing. `figures`: a target's metric is missing, so the service does not
   * shrink. `sleep`: a node cannot hold requests, so the service stays awake. `wake`: the woken replica has not become ready.
   */
  readonly kind: (typeof scalingObstacleKinds)[number]
  /** The obstacle and its remedy, in a sentence. */
  readonly text: string
}

/** The present count of a service with `autoscale`. The resolved spec of the current version has the same count. */
export interface AutoscaleRecord {
  readonly replicas: number
  /** When the count was last changed, and why. */
  readonly atMs: number
  readonly reason: string
  /** That change followed a rising load. */
  readonly hasGrown?: boolean
  readonly obstacle?: ScalingObstacle
}

/** A replica that was scaled away but whose data remains on a node. */
export interface ParkedSlot {
  readonly slot: number
  /** Where the slot last ran. A name outlives a restore of the cluster, and an id does not. */
  readonly nodeName: string
  /** The version that last ran on the slot's data. */
  readonly specVersion: number
}

interface Bounded {
  readonly autoscale?: Autoscale
  readonly availability?: { readonly minRunning: number }
}

/** The fewest replicas of a service that is awake. */
export function minReplicasAwake({ autoscale, availability }: Bounded): number {
  return Math.max(1, autoscale?.min ?? 0, availability?.minRunning ?? 0)
}

/** True if the proxy must see all traffic of the service. */
export function needsProxy({ min, requestsPerSecond }: Autoscale): boolean {
  return min === 0 || requestsPerSecond !== undefined
}

/** True if only its queue gives the service work, so that no proxy has to wake it or to confirm that it is idle. */
export function hasOnlyJobs({ queue, requestsPerSecond }: Autoscale, ports: readonly unknown[] = []): boolean {
  return queue !== undefined && requestsPerSecond === undefined && ports.length === 0
}

export function hasTarget({ cpu, memory, requestsPerSecond, metric, queue }: Autoscale): boolean {
  return (cpu ?? memory ?? requestsPerSecond ?? metric ?? queue) !== undefined
}

/** The error for an attempt to scale an autoscaled service manually. */
export function manualScaleError(name: string, { min, max }: Autoscale): SkeinError<'ERR_SKEIN_PRECONDITION'> {
  const message = `${name} scales by itself, from ${min} to ${max} replicas; change that with skein service autoscale ${name} --min N --max N, or end it with --off (the spec's autoscale)`
  return new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'autoscale', reason: 'not-applicable' })
}

export function ignoredReplicasText(name: string): string {
  return `${name}: replicas is ignored, because autoscale chooses the count; set its min and max instead`
}
