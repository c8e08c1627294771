/**
 * The Docker API route behind `docker stats`. It measures the container's task on its node, and responds in Docker's format,
 * either once or as a stream with one sample a second.
 */

import { limitConcurrency } from '../../../base/async/limit-concurrency.js'
import { isSkeinError } from '../../../base/errors.js'
import { pause } from '../../../base/pause.js'
import type { UnitStats } from '../../../model/tasks/task-io.js'
import { type ApiRoute, type DockerApiDeps, json, route, stream } from '../route.js'
import type { ContainerFinder } from './finder.js'
import type { ApiContainer } from './identity.js'

/** `docker stats` opens a stream for every container. More measurements at once would exceed a link's limit on open streams. */
const measurementsMax = 32
/** `docker stats` blanks a row after two seconds without a response, and one measurement can take that long. */
const everyMs = 1_000

/**
 * Docker clients compute CPU usage from the differences between cumulative counters. skein measures a rate, so it synthesises
 * counters that start at zero with each request.
 */
interface Sample {
  readonly atMs: number
  readonly usedNanos: number
  readonly elapsedNanos: number
}

export function statsRoute({ cluster, clock, reads }: DockerApiDeps, finder: ContainerFinder): ApiRoute {
  const limit = limitConcurrency(measurementsMax)
  return route('GET /containers/{id}/stats', async (request) => {
    const { query, signal } = request
    const container = await finder.find(request)
    const nodes = await reads.get('nodes', () => cluster.nodes.list())
    const nanoCores = nodes.items.find(({ id }) => id === container.task.node)?.description?.resources.cpuNanos ?? 0
    const cores = Math.max(1, Math.ceil(nanoCores / 1e9))
    const measure = (): Promise<UnitStats | undefined> =>
      limit(() => cluster.tasks.stats(container.task.id, { signal })).catch((error: unknown) => {
        // As in Docker, a container that does not run has empty metrics. So has a task whose driver measures nothing.
        if (isSkeinError(error, 'ERR_SKEIN_PRECONDITION') || isSkeinError(error, 'ERR_SKEIN_NOT_FOUND')) return undefined
        throw error
      })
    let latest = await measure()
    let sample: Sample = { atMs: clock.wallMs() - everyMs, usedNanos: 0, elapsedNanos: 0 }
    const next = () => {
      const before = sample
      sample = nextSample(before, latest?.cpus ?? 0, clock.wallMs())
      return statsOf(container, latest, [before, sample], cores)
    }
    if (!query.flag('stream', true)) return json(next())

    async function keepMeasuring(): Promise<void> {
      while (latest !== undefined && !signal.aborted) {
        const due = pause(clock, everyMs, signal)
        // Keep the previous metrics after an error, such as during a leader election.
        latest = await measure().catch((error: unknown) => (isSkeinError(error, 'ERR_SKEIN_BAD_ACCESS_KEY') ? undefined : latest))
        await due
      }
    }
    async function* lines(): AsyncGenerator<string> {
      void keepMeasuring()
      while (!signal.aborted) {
        yield `${JSON.stringify(next())}\n`
        await pause(clock, everyMs, signal)
      }
    }
    return stream('application/json', lines())
  })
}

function nextSample({ atMs, usedNanos, elapsedNanos }: Sample, cpus: number, nowMs: number): Sample {
  const nanos = Math.max(1, Math.round(nowMs - atMs)) * 1e6
  return { atMs: nowMs, usedNanos: usedNanos + Math.round(cpus * nanos), elapsedNanos: elapsedNanos + nanos }
}

function statsOf(
  { id, name }: ApiContainer,
  stats: UnitStats | undefined,
  [before, now]: readonly [Sample, Sample],
  cores: number,
) {
  const timeOf = ({ atMs }: Sample): string => (stats ? new Date(atMs).toISOString() : '0001-01-01T00:00:00Z')
  const cpuOf = ({ usedNanos, elapsedNanos }: Sample) => ({
    cpu_usage: { total_usage: usedNanos },
    system_cpu_usage: elapsedNanos * cores,
    online_cpus: cores,
  })
  const disk = (op: string, value = 0) => ({ major: 0, minor: 0, op, value })
  return {
    id,
    name: `/${name}`,
    read: timeOf(now),
    preread: timeOf(before),
    cpu_stats: cpuOf(now),
    precpu_stats: cpuOf(before),
    // skein has taken the file cache out already.
    memory_stats: stats ? { usage: stats.memoryBytes, limit: stats.memoryLimitBytes, stats: { inactive_file: 0 } } : {},
    pids_stats: stats ? { current: stats.pids } : {},
    blkio_stats: { io_service_bytes_recursive: [disk('read', stats?.readBytes), disk('write', stats?.writtenBytes)] },
    ...(stats?.receivedBytes !== undefined && {
      networks: { eth0: { rx_bytes: stats.receivedBytes, tx_bytes: stats.sentBytes } },
    }),
  }
}
