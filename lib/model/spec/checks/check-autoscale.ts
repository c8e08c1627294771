/**
 * Validates `autoscale` against the rest of a service spec. With `min: 0`, an idle service sleeps without replicas until a
 * request, a connection or a queue job wakes it.
 */

import { dataOf } from '../../data/volume.js'
import { hasOwnAddress, isReachable } from '../../traffic/port.js'
import { invalidSpecError } from '../../validate.js'
import { type Autoscale, type AutoscaleMetric, hasOnlyJobs, hasTarget, needsProxy } from '../autoscale.js'
import { modeName } from '../mode.js'
import type { ResolvedServiceSpec, ServiceSpec } from '../service.js'

/** @throws {SkeinError} ERR_SKEIN_INVALID_SPEC */
export function checkAutoscale({ autoscale, mode, availability }: ServiceSpec, resolved: ResolvedServiceSpec): void {
  if (autoscale === undefined) return
  const { min, max, cpu, memory, metric } = autoscale
  const { reserve } = resolved.task
  if (modeName(mode) !== 'replicated')
    throw invalidSpecError(
      'autoscale',
      `a ${modeName(mode)} service has no replicas to choose; use it on a replicated service`,
      undefined,
    )
  if (min > max)
    throw invalidSpecError('autoscale.min', `is ${min}, above autoscale.max, which is ${max}; lower min, or raise max`, min)
  if (cpu !== undefined && reserve.cpuNanos === 0)
    throw invalidSpecError(
      'autoscale.cpu',
      'is a percentage of the CPU reservation, and there is none; set task.resources.reserve.cpus (--reserve-cpu)',
      cpu,
    )
  if (memory !== undefined && reserve.memoryBytes === 0)
    throw invalidSpecError(
      'autoscale.memory',
      'is a percentage of the memory reservation, and there is none; set task.resources.reserve.memoryBytes (--reserve-memory)',
      memory,
    )
  // Waking and counting requests both need traffic to pass through skein's proxy, unless a queue is the only source of work.
  if (needsProxy(autoscale) && !hasOnlyJobs(autoscale, resolved.ports)) rejectUnproxied(autoscale, resolved)
  if (max > 1) rejectSharedData(resolved)
  if (min > 0 && max > min && !hasTarget(autoscale))
    throw invalidSpecError('autoscale', 'has no target; add cpu, memory, requestsPerSecond (--rps), queue or metric', undefined)
  if (metric !== undefined) rejectUnreadable(metric, resolved)
  rejectBudget(autoscale, availability?.minRunning ?? 0)
}

function rejectUnproxied(autoscale: Autoscale, { ports = [], task }: ResolvedServiceSpec): void {
  const { min, requestsPerSecond } = autoscale
  const [path, got] = min === 0 ? ['autoscale.min', min] : ['autoscale.requestsPerSecond', requestsPerSecond]
  const lack = min === 0 ? 'is 0, and nothing could wake the service' : 'counts the requests that pass the proxy'
  // Other containers can call a container by name without a declared port. But one that scales only on other targets probably
  // polls for its work, and would never be woken.
  const hasName = hasOwnAddress(task) && task.container?.networkMode !== 'none'
  const isCalled = hasName && (requestsPerSecond !== undefined || !hasTarget(autoscale))
  if (ports.length === 0 && !isCalled) {
    const byName = hasName ? '. If other containers call it by name, set requestsPerSecond' : ''
    throw invalidSpecError(
      path,
      `${lack}: it has no route and no port; add one${min === 0 ? ', or raise min' : ''}${byName}`,
      got,
    )
  }
  const direct = ports.find(({ mode, published }) => mode === 'host' && published !== undefined)
  if (direct === undefined) return
  const hint = 'publish it in ingress mode, and let a process listen on $PORT'
  throw invalidSpecError(path, `${lack}: clients reach port ${direct.published} in host mode, without the proxy; ${hint}`, got)
}

/**
 * Rejects a volume that several replicas would write. Compares the node-local data of replicas 1 and 2, with 'new' as a
 * placeholder for the service id.
 */
function rejectSharedData(resolved: ResolvedServiceSpec): void {
  const ofSecond = new Set(dataOf(resolved, 'new', 2).map(({ source }) => source))
  const shared = dataOf(resolved, 'new', 1).find(({ source, isWritten }) => isWritten && ofSecond.has(source))
  if (shared === undefined) return
  const hint = 'put {{.Task.Slot}} in its name, mount it read-only, or set max to 1'
  throw invalidSpecError(
    'autoscale',
    `the replicas would share the volume ${shared.source}, and all write to it; ${hint}`,
    undefined,
  )
}

/** Rejects a Prometheus gauge that has no port from which it could be read. */
function rejectUnreadable({ port }: AutoscaleMetric, { ports = [], task }: ResolvedServiceSpec): void {
  // Nodes learn of a gauge through the service catalog, which lists only services that accept connections.
  if (typeof port === 'number' && isReachable(task)) return
  if (typeof port === 'number')
    throw invalidSpecError('autoscale.metric.port', 'a process is read only on its ports; declare this one in ports', port)
  if (ports.some(({ protocol, name }) => protocol === 'tcp' && (port === undefined || name === port))) return
  const lack = port === undefined ? 'the service has no TCP port from which to read the gauge' : `no TCP port is named ${port}`
  throw invalidSpecError('autoscale.metric.port', `${lack}; declare one in ports, or give its number`, port)
}

function rejectBudget({ min, max }: Autoscale, minRunning: number): void {
  if (minRunning > max)
    throw invalidSpecError('availability.minRunning', `expected at most ${max} (autoscale.max), got ${minRunning}`, minRunning)
  if (min === 0 && minRunning > 0)
    throw invalidSpecError(
      'autoscale.min',
      `is 0, but availability.minRunning keeps ${minRunning} running; raise min, or remove the budget`,
      min,
    )
}
