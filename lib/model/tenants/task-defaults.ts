/** Gives a task the reservations and limits that its namespace asks for, so that no task escapes a quota. Pure. */

import { cpuNanosOf } from '../spec/resources.js'
import type { ResolvedTask } from '../spec/service.js'
import type { NamespaceSettings } from './namespace-settings.js'

export type TaskResources = Pick<ResolvedTask, 'reserve' | 'limit'>

const mebibyte = 1024 * 1024

/** The reservation and the limit of one resource, such as memory. Each may be unset. */
type Amounts = readonly [reserve: number | undefined, limit: number | undefined]

/**
 * The reservation and limit under a quota without defaults. Managers use these numbers when applying the log, so changing one
 * needs a new feature level.
 */
const fallback = { cpuNanos: [1e8, 1e9], memoryBytes: [128 * mebibyte, 512 * mebibyte] } as const

export function resourcesIn({ quota = {}, defaults = {} }: NamespaceSettings, { reserve, limit }: TaskResources): TaskResources {
  const nanos = (cpus: number | undefined) => cpus && cpuNanosOf(cpus)
  const [reservedNanos, limitNanos] = withDefaultAmounts(
    [reserve.cpuNanos || undefined, limit.cpuNanos],
    [nanos(defaults.reserveCpus), nanos(defaults.limitCpus)],
    [nanos(quota.cpus), nanos(quota.limitCpus)],
    fallback.cpuNanos,
  )
  const [reservedBytes, limitBytes] = withDefaultAmounts(
    [reserve.memoryBytes || undefined, limit.memoryBytes],
    [defaults.reserveMemoryBytes, defaults.limitMemoryBytes],
    [quota.memoryBytes, quota.limitMemoryBytes],
    fallback.memoryBytes,
  )
  const pids = limit.pids ?? defaults.limitPids
  return {
    reserve: { ...reserve, cpuNanos: reservedNanos ?? 0, memoryBytes: reservedBytes ?? 0 },
    limit: { ...limit, cpuNanos: limitNanos, memoryBytes: limitBytes, ...(pids !== undefined && { pids }) },
  }
}

/**
 * Each amount is the task's own, or else the namespace's default, or else the fallback (`last`) if a quota covers that amount.
 * With a quota only on reservations, that quota becomes the limit. A default yields to the task's own values, so that the limit
 * is never below the reservation.
 */
function withDefaultAmounts(own: Amounts, defaults: Amounts, quota: Amounts, last: readonly [number, number]): Amounts {
  const usualReserve = defaults[0] ?? (quota[0] === undefined ? undefined : last[0])
  const usualLimit = defaults[1] ?? (quota[1] === undefined ? quota[0] : last[1])
  const reserve = own[0] ?? (usualReserve && Math.min(usualReserve, own[1] ?? defaults[1] ?? usualReserve))
  return [reserve, own[1] ?? (usualLimit === undefined ? undefined : Math.max(usualLimit, reserve ?? 0))]
}

/** True if `next` reserves or limits something that `was` leaves open. */
export function addsBound(was: TaskResources, next: TaskResources): boolean {
  const bounds = ({ reserve, limit }: TaskResources) => [
    reserve.cpuNanos,
    reserve.memoryBytes,
    limit.cpuNanos,
    limit.memoryBytes,
    limit.pids,
  ]
  return bounds(next).some((bound, index) => Boolean(bound) && !bounds(was)[index])
}
