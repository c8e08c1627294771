/** Converts the engine's statistics. Pure. Source: Docker Engine API, ContainerStats. */

import { sumBy } from '../../../base/values/sum.js'
import type { UnitStats } from '../../../model/tasks/task-io.js'
import { definedFields } from '../../../model/tasks/usage.js'
import type { UnitUsage } from '../driver.js'

interface CpuSample {
  readonly cpu_usage?: { readonly total_usage?: number }
}

/** Each part is missing where the kernel does not account for it. */
export interface EngineStats {
  readonly read: string
  readonly preread: string
  readonly cpu_stats?: CpuSample
  readonly precpu_stats?: CpuSample
  readonly memory_stats?: {
    readonly usage?: number
    readonly limit?: number
    /** The first name is that of cgroup v1, the second that of v2. */
    readonly stats?: { readonly total_inactive_file?: number; readonly inactive_file?: number }
  }
  readonly pids_stats?: { readonly current?: number }
  readonly networks?: Readonly<Record<string, { readonly rx_bytes: number; readonly tx_bytes: number }>>
  readonly blkio_stats?: {
    readonly io_service_bytes_recursive?: readonly { readonly op: string; readonly value: number }[] | null
  }
}

export function statsOf(raw: EngineStats): UnitStats {
  const { usage = 0, limit = 0, stats } = raw.memory_stats ?? {}
  const usedNanos = (raw.cpu_stats?.cpu_usage?.total_usage ?? 0) - (raw.precpu_stats?.cpu_usage?.total_usage ?? 0)
  const elapsedNanos = (Date.parse(raw.read) - Date.parse(raw.preread)) * 1e6
  const networks = Object.values(raw.networks ?? {})
  const diskBytes = (kind: string): number =>
    sumBy(raw.blkio_stats?.io_service_bytes_recursive ?? [], ({ op, value }) => (op.toLowerCase() === kind ? value : 0))
  return {
    cpus: elapsedNanos > 0 ? Math.max(0, usedNanos / elapsedNanos) : 0,
    memoryBytes: Math.max(0, usage - (stats?.total_inactive_file ?? stats?.inactive_file ?? 0)),
    memoryLimitBytes: limit,
    pids: raw.pids_stats?.current ?? 0,
    receivedBytes: sumBy(networks, ({ rx_bytes }) => rx_bytes),
    sentBytes: sumBy(networks, ({ tx_bytes }) => tx_bytes),
    readBytes: diskBytes('read'),
    writtenBytes: diskBytes('write'),
  }
}

export function usageOf(raw: EngineStats): UnitUsage {
  // The engine reports zeros for what the kernel does not count. A container that runs has used some of both.
  const [nanos, bytes] = [raw.cpu_stats?.cpu_usage?.total_usage, raw.memory_stats?.usage]
  return definedFields({ cpuSeconds: nanos ? nanos / 1e9 : undefined, memoryBytes: bytes ? statsOf(raw).memoryBytes : undefined })
}
