/**
 * Replays an hour of real request arrival times against skein's autoscaler, and against a model of Kubernetes'
 * HorizontalPodAutoscaler (HPA).
 */

import { existsSync, readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { surgeMs } from '../../../../../lib/control/orchestrator/autoscale/scalable.js'
import { decideCount, type ScalingHistory } from '../../../../../lib/control/orchestrator/index.js'

/** Azure's LLM inference trace of 2023 (CC BY 4.0, github.com/Azure/AzurePublicDataset). */
const traceName = '../shared/data/traces/azure-llm-2023/AzureLLMInferenceTrace_code.csv'
const traceFile = fileURLToPath(new URL(`../../../../../../${traceName}`, import.meta.url))
export const lacksTrace = existsSync(traceFile) ? false : `needs ${traceName}`

/** The requests a second that both autoscalers aim for on each replica. */
const target = 5
/** A second is overloaded if it has more arrivals than this for each ready replica. */
const capacity = 7
/** How long a new replica takes to become ready. */
const startMs = 10_000
const bounds = { min: 1, max: 100 }
/** The scale-down delay, which is the default of both autoscalers. */
const downAfterMs = 300_000
const stepMs = 500
/** The proxies report this often, on their last two periods. */
const reportMs = 1_000

export interface Outcome {
  readonly overloadedSeconds: number
  /** Includes replicas that are still starting. */
  readonly replicaSeconds: number
}

/**
 * Called at every step. Returns the desired replica count.
 * @param rate The arrivals a second between two times.
 */
type Scaler = (nowMs: number, replicas: number, ready: number, rate: (fromMs: number, toMs: number) => number) => number

/** Milliseconds since the first arrival, in order. */
export function readArrivals(): readonly number[] {
  const lines = readFileSync(traceFile, 'utf8').trim().split('\n').slice(1)
  const times = lines.map((line) => Date.parse(`${line.slice(0, 23).replace(' ', 'T')}Z`))
  return times.map((atMs) => atMs - (times[0] as number))
}

export function replay(arrivals: readonly number[], scaler: Scaler): Outcome {
  const steps = Math.ceil(((arrivals.at(-1) ?? 0) + 1) / 1_000) * (1_000 / stepMs)
  // The cumulative number of arrivals before each step.
  const before = new Array<number>(steps + 1).fill(0)
  for (const atMs of arrivals) (before[Math.floor(atMs / stepMs) + 1] as number)++
  for (let step = 1; step <= steps; step++) (before[step] as number) += before[step - 1] as number
  const rate = (fromMs: number, toMs: number): number =>
    (((before[toMs / stepMs] ?? 0) - (before[fromMs / stepMs] ?? 0)) * 1_000) / (toMs - fromMs)
  /** When each replica is ready. The newest replicas stop first. */
  const readyAtMs = [0]
  let [overloadedSeconds, replicaSeconds] = [0, 0]
  for (let nowMs = 0; nowMs < steps * stepMs; nowMs += stepMs) {
    const ready = (): number => readyAtMs.filter((atMs) => atMs <= nowMs).length
    const replicas = scaler(nowMs, readyAtMs.length, ready(), rate)
    while (readyAtMs.length < replicas) readyAtMs.push(nowMs + startMs)
    readyAtMs.length = replicas
    replicaSeconds += (replicas * stepMs) / 1_000
    if (nowMs % 1_000 === 0 && rate(nowMs, nowMs + 1_000) > capacity * ready()) overloadedSeconds++
  }
  return { overloadedSeconds, replicaSeconds }
}

/** The leader's real decisions, on a rate that is measured as the nodes do it, and that takes half a second to arrive. */
export function skeinScaler(): Scaler {
  const autoscale = { ...bounds, requestsPerSecond: target, downAfterMs }
  // The simplest service: it needs at least one replica, and no task start or rolling update holds scaling back.
  const info = {
    name: 'web',
    autoscale,
    reserve: { cpuNanos: 0, memoryBytes: 0 },
    least: 1,
    hasYoungTask: false,
    isOnTrial: false,
  }
  let history: ScalingHistory | undefined
  let grewAtMs = Number.NEGATIVE_INFINITY
  return (nowMs, replicas, running, rate) => {
    const measuredAtMs = Math.floor((nowMs - stepMs) / reportMs) * reportMs
    const count = { replicas, atMs: 0, reason: '' }
    // `isGrowing` holds for `surgeMs` after a scale-up, and lets the service grow again without the usual tolerance.
    const service = {
      ...info,
      count,
      running,
      isGrowing: nowMs - grewAtMs < surgeMs,
      overQuota: () => undefined,
    }
    const decision = decideCount(service, { requestsPerSecond: rate(measuredAtMs - 2 * reportMs, measuredAtMs) }, history, nowMs)
    history = decision.history
    if (decision.replicas > replicas) grewAtMs = nowMs
    return decision.replicas
  }
}

/**
 * The HPA with a metric of each pod and its default behaviour: a tolerance of a tenth, pods that are not ready count as idle for
 * growth, growth by at most 100% or 4 pods a period, and the highest recommendation of 300 s for shrinking. Its metric has no delay.
 */
export function hpaScaler(periodMs = 15_000): Scaler {
  let recommendations = [{ atMs: 0, replicas: 1 }]
  return (nowMs, replicas, ready, rate) => {
    if (nowMs === 0 || nowMs % periodMs !== 0) return replicas
    const needed = rate(nowMs - periodMs, nowMs) / target
    const pods = needed > ready ? replicas : ready
    const ratio = needed / pods
    const hasFlipped = needed > ready && ratio < 1
    const wanted = Math.abs(ratio - 1) <= 0.1 || hasFlipped ? replicas : Math.ceil(needed)
    recommendations = [...recommendations.filter(({ atMs }) => nowMs - atMs < downAfterMs), { atMs: nowMs, replicas: wanted }]
    const highest = Math.max(...recommendations.map((each) => each.replicas))
    const next = wanted > replicas ? Math.min(wanted, Math.max(2 * replicas, replicas + 4)) : Math.min(replicas, highest)
    return Math.min(bounds.max, Math.max(bounds.min, next))
  }
}
