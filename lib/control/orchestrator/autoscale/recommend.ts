/**
 * Computes, for each of a service's autoscaling targets, how many replicas the current load needs.
 * Source: the algorithm of Kubernetes' HorizontalPodAutoscaler.
 */
import { type Autoscale, type AutoscaleQueue, autoscaleDefaults } from '../../../model/spec/autoscale.js'
import type { Resources } from '../../../model/spec/resources.js'
import type { UsageRow, UsageSum } from '../../../model/tasks/usage.js'

/** The fresh metrics of one service. */
export interface ServiceLoad extends Pick<UsageRow, 'cpus' | 'memoryBytes' | 'metric' | 'metricFault'> {
  readonly requestsPerSecond: number
  /** The name of a node whose requests are not known. */
  readonly silentNode?: string | undefined
}

/** The queue of `autoscale.queue`. */
export interface QueueBacklog {
  /** Waiting and active jobs. */
  readonly jobs: number
  /** Changes with every attempt that ends. It reveals the jobs that came and went between two decisions. */
  readonly ended: number
  readonly concurrencyMax: number | undefined
}

export interface ScalingInput {
  readonly backlog?: QueueBacklog | undefined
  readonly autoscale: Autoscale
  readonly reserve: Resources
  readonly replicas: number
  /** The running tasks, including the extra ones of a rollout. The other replicas are still starting, and count as idle. */
  readonly running: number
  /** The service has just grown, and the metrics may still be rising. */
  readonly isGrowing: boolean
}

export interface Recommendation {
  readonly target: 'requestsPerSecond' | 'cpu' | 'memory' | 'metric' | 'queue'
  /** Not yet within `min` and `max`. */
  readonly replicas: number
  /** The metric and its target. */
  readonly reason: string
  /** Set if the metric is incomplete. `replicas` is then at least the present count. */
  readonly missing?: string
}

/** A load within this part of its target changes nothing. With less, the count follows noise. With more, it reacts late. */
const tolerance = 0.1

/** One recommendation for each target. */
export function recommendReplicas(input: ScalingInput, load: ServiceLoad): readonly Recommendation[] {
  const { autoscale, reserve, replicas } = input
  const { requestsPerSecond, cpu, memory, metric } = autoscale
  const found: Recommendation[] = []
  if (requestsPerSecond !== undefined) found.push(byRequests(input, load, requestsPerSecond))
  if (autoscale.queue !== undefined && input.backlog !== undefined) found.push(byJobs(replicas, input.backlog, autoscale.queue))
  if (cpu !== undefined) {
    const sum = inPercent(load.cpus, reserve.cpuNanos / 1e9)
    found.push(byTasks(input, sum, { target: 'cpu', label: 'CPU', value: cpu, unit: '%' }))
  }
  if (memory !== undefined) {
    const sum = inPercent(load.memoryBytes, reserve.memoryBytes)
    // The extra tasks of a rollout share the other kinds of load, but each adds its own memory. Scale the total back to
    // `replicas`.
    const own = sum && sum.tasks > replicas ? { total: (sum.total * replicas) / sum.tasks, tasks: sum.tasks } : sum
    found.push(byTasks(input, own, { target: 'memory', label: 'memory', value: memory, unit: '%' }))
  }
  if (metric !== undefined) {
    const goal = {
      target: 'metric',
      label: `the metric ${metric.name}`,
      value: metric.target,
      unit: '',
      fault: load.metricFault,
    } as const
    found.push(byTasks(input, load.metric, goal))
  }
  return found
}

/**
 * The request rate does not depend on the replica count, so growth is not rate-limited. Just after a scale-up, the tolerance is
 * skipped too, because the measured rate may still be rising.
 */
function byRequests(
  { replicas, isGrowing }: ScalingInput,
  { requestsPerSecond, silentNode }: ServiceLoad,
  target: number,
): Recommendation {
  const needed = requestsPerSecond / target
  const wanted = isGrowing && needed > replicas ? roundedUp(needed) : beyondTolerance(needed, replicas)
  const reason = `${format(requestsPerSecond)} requests a second, target ${format(target)} for each replica`
  if (silentNode === undefined) return { target: 'requestsPerSecond', replicas: wanted, reason }
  const missing = `node ${silentNode} does not report its requests`
  return { target: 'requestsPerSecond', replicas: Math.max(wanted, replicas), reason, missing }
}

/** Replicas beyond the queue's limit of concurrency would get no job. */
function byJobs(replicas: number, { jobs, concurrencyMax = jobs }: QueueBacklog, queue: AutoscaleQueue): Recommendation {
  const { name, target = autoscaleDefaults.queueTarget } = queue
  const reason = `${jobs} ${jobs === 1 ? 'job' : 'jobs'} in queue ${name}, target ${format(target)} for each replica`
  return { target: 'queue', replicas: Math.min(beyondTolerance(jobs / target, replicas), concurrencyMax, jobs), reason }
}

interface Goal extends Pick<Recommendation, 'target'> {
  readonly label: string
  readonly value: number
  readonly unit: string
  readonly fault?: string | undefined
}

/** Tasks without a metric count as idle for growth, and forbid shrinking. */
function byTasks(
  { replicas, running }: ScalingInput,
  sum: UsageSum | undefined,
  { target, label, value, unit, fault }: Goal,
): Recommendation {
  const { total = 0, tasks = 0 } = sum ?? {}
  // These metrics depend on the count, so the new replicas must run before the service doubles again.
  const most = Math.max(replicas, 2 * running, running + 4)
  const wanted = Math.min(beyondTolerance(total / value, replicas), most)
  const mean = format(total / Math.max(1, target === 'memory' ? Math.min(tasks, replicas) : tasks))
  const reason = `${label} at ${mean}${unit} in ${tasks === 1 ? '1 task' : `${tasks} tasks`}, target ${format(value)}${unit}`
  if (tasks > 0 && tasks >= running) return { target, replicas: wanted, reason }
  const held = { target, replicas: Math.max(wanted, replicas), reason }
  if (running === 0) return held
  return {
    ...held,
    missing: `${label} is reported by ${tasks === 0 ? 'no task' : 'only some tasks'}${fault ? `: ${fault}` : ''}`,
  }
}

function inPercent(sum: UsageSum | undefined, reserved: number): UsageSum | undefined {
  return sum && { total: (100 * sum.total) / reserved, tasks: sum.tasks }
}

function beyondTolerance(needed: number, replicas: number): number {
  return Math.abs(needed - replicas) <= tolerance * replicas + 1e-9 ? replicas : roundedUp(needed)
}

/** Rounds up, without letting a floating-point error add a replica. */
function roundedUp(needed: number): number {
  return Math.max(0, Math.ceil(needed - 1e-9))
}

function format(value: number): string {
  return String(value >= 100 ? Math.round(value) : Number(value.toPrecision(3)))
}
