/**
 * Computes the leader's Prometheus metrics for services, jobs, duties (singletons, cron jobs and leader callbacks), queues,
 * volumes, backups, caches and nodes. docs/reference/metrics.md describes each. Does no I/O.
 */

import { dataStatsOf } from '../../control/orchestrator/volumes/data-stats.js'
import { backupStatus } from '../../features/backup/leader/status.js'
import { recentFailovers } from '../../features/problems/failovers.js'
import { recentCrashes } from '../../features/problems/of-crashes.js'
import type { MetricLabels, MetricValues, PrometheusSample } from '../../features/web/monitoring/prometheus.js'
import { failedRuns } from '../../model/apps/failed-runs.js'
import { nameKey } from '../../model/apps/lease.js'
import { unscopedData } from '../../model/data/volume.js'
import { leastFreeBytes } from '../../model/nodes/host-measures.js'
import { isLagging } from '../../model/nodes/overload.js'
import { type InNamespace, inNamespace } from '../../model/tenants/namespace.js'
import type { CacheStatus } from '../../protocol/contract/apps/cache.js'
import type { QueueStatus } from '../../protocol/contract/apps/queues.js'
import type { ProblemList } from '../../protocol/contract/insight/problems.js'
import type { ClusterUsage } from '../../protocol/contract/insight/usage.js'
import type { Node } from '../../protocol/contract/nodes.js'
import type { Service } from '../../protocol/contract/service-state.js'
import { sizesByName } from '../../protocol/store/resources/disk/queries.js'
import { copiesOf } from '../../protocol/store/resources/transfer/queries.js'
import { namespaceOfData } from '../../protocol/store/resources/volume/queries.js'
import type { StoreView } from '../../protocol/store/view.js'

export interface WorkloadMetricsInput {
  readonly view: StoreView
  readonly wallMs: number
  readonly services: readonly Service[]
  readonly nodes: readonly Node[]
  readonly usage: ClusterUsage
  readonly problems: ProblemList | undefined
  restartsOf(service: string): number
}

type Measures<Item> = Readonly<Record<string, (item: Item) => number | boolean | undefined>>

export function workloadMetrics({
  view,
  wallMs,
  services,
  nodes,
  usage,
  problems,
  restartsOf,
}: WorkloadMetricsInput): MetricValues {
  const duties = [...view.leases.duties()].filter((duty) => !view.leases.isIdle(nameKey(duty)))
  const ofService = (item: InNamespace & { readonly name: string }): MetricLabels => labelsOf(item, { service: item.name })
  const ofNode = ({ name }: { readonly name: string }): MetricLabels => ({ node: name })
  return {
    ...seriesOf([...view.queues.all()], (queue) => labelsOf(queue, { queue: queue.name }), {
      skein_queue_schedule_skips_total: ({ skipped = 0 }) => skipped,
    }),
    ...seriesOf(services, ofService, {
      skein_service_ready_tasks: ({ ready, running }) => ready ?? running,
      skein_service_restarts_total: ({ id }) => restartsOf(id),
      skein_service_recent_crashes: ({ id }) => {
        const record = view.service(id)
        return record && recentCrashes(view, record, wallMs).length
      },
      skein_service_rollout_failed: (service) => hasFailedRollout(view, service),
      skein_service_rollout_start_seconds: ({ rollout }) => secondsOf(rollout?.startedAt),
      skein_service_scaling_hindered: ({ scaling, spec }) => spec.autoscale && scaling?.obstacle !== undefined,
      skein_job_running: ({ job }) => job && job.state === 'running',
      skein_job_failed: ({ job }) => job && hasFailedRun(job),
      skein_job_last_success_seconds: (service) => service.job && lastSuccessMs(view, service) / 1_000,
      skein_job_next_run_seconds: ({ job }) => secondsOf(job?.nextRunAt),
    }),
    skein_service_rollout_phase: services.flatMap(({ rollout, ...service }) =>
      rollout === undefined ? [] : { labels: { ...ofService(service), phase: rollout.phase }, value: 1 },
    ),
    ...seriesOf(usage.services, ofService, {
      skein_service_cpu_cores: ({ cpus }) => cpus,
      skein_service_memory_bytes: ({ memoryBytes }) => memoryBytes,
      skein_service_open_connections: ({ connections }) => connections,
      skein_service_requests_in_flight: ({ requestsInFlight }) => requestsInFlight,
      skein_service_autoscale_metric: ({ metric }) => metric,
    }),
    ...seriesOf(duties, (duty) => labelsOf(duty, { duty: duty.name }), {
      skein_duty_failed_runs: (duty) => failedRuns(duty, wallMs),
      skein_duty_last_success_seconds: ({ runs }) => (runs.find(({ outcome }) => outcome === 'ok')?.endedMs ?? 0) / 1_000,
    }),
    skein_node_info: nodes.map(({ name, role, state, availability }) => ({
      labels: { node: name, role, state, availability },
      value: 1,
    })),
    ...seriesOf(nodes, ofNode, {
      skein_node_disk_write_age_seconds: ({ load }) => load && (load.writeAgeMs ?? 0) / 1_000,
      skein_node_certificate_end_seconds: ({ load }) => secondsOf(load?.certificateEnds),
      skein_node_disk_free_bytes: ({ load }) => load && leastFreeBytes(load),
      skein_node_event_loop_lag_seconds: ({ load }) => load?.sustainedLagMs && load.sustainedLagMs / 1_000,
      skein_node_overloaded: ({ load }) => load && isLagging(load),
    }),
    skein_recent_failovers: recentFailovers(view, wallMs).length,
    ...seriesOf(usage.nodes, ofNode, {
      skein_node_cpu_cores: ({ cpus }) => cpus,
      skein_node_memory_bytes: ({ memoryBytes }) => memoryBytes,
      skein_node_host_cpu_cores: ({ hostCpus }) => hostCpus,
      skein_node_host_memory_bytes: ({ hostMemoryBytes }) => hostMemoryBytes,
      skein_node_capacity_cpu_cores: ({ capacity }) => capacity?.cpus,
      skein_node_capacity_memory_bytes: ({ capacity }) => capacity?.memoryBytes,
    }),
    ...seriesOf(['critical', 'warning'], (severity) => ({ severity }), {
      skein_problems: (severity) => problems?.items.filter((problem) => problem.severity === severity).length,
      skein_problems_unknown: (severity) => problems?.items.filter((each) => each.severity === severity && each.stale).length,
    }),
    ...(problems && { skein_problems_unchecked: problems.unchecked?.length ?? Number(problems.stale) }),
  }
}

export function volumeMetrics(view: StoreView, wallMs: number): MetricValues {
  const statsOf = dataStatsOf(view, wallMs)
  const names = new Set([...Array.from(view.volumes(), ({ name }) => name), ...sizesByName(view).keys()])
  const volumes = [...names].map((name) => ({ name, ...inNamespace(namespaceOfData(view, name)), ...statsOf(name) }))
  return seriesOf(
    volumes,
    (each) => labelsOf(each, { volume: each.namespace === undefined ? each.name : unscopedData(each.name) }),
    {
      skein_volume_size_bytes: ({ sizeBytes }) => sizeBytes,
      skein_volume_copies: ({ name }) => copiesOf(view, name).length,
      skein_volume_copy_age_seconds: ({ copiedAt }) => copiedAt && Math.max(0, wallMs - copiedAt.getTime()) / 1_000,
      skein_volume_copy_overdue: ({ isCopyOverdue = false }) => isCopyOverdue,
    },
  )
}

export function backupMetrics(view: StoreView, wallMs: number): MetricValues {
  const { lastGood, schedule } = backupStatus(view, wallMs)
  return {
    ...(lastGood && {
      skein_backup_age_seconds: Math.max(0, wallMs - lastGood.startedAt.getTime()) / 1_000,
      skein_backup_size_bytes: lastGood.sizeBytes,
    }),
    ...(schedule && { skein_backup_failing: Number(schedule.state !== 'waiting' && schedule.state !== 'running') }),
  }
}

export function queueMetrics(queues: readonly QueueStatus[]): MetricValues {
  const ofQueue = (queue: QueueStatus): MetricLabels => labelsOf(queue, { queue: queue.name })
  return {
    skein_queue_jobs: queues.flatMap((queue) =>
      Object.entries(queue.counts).map(([state, value]) => ({ labels: { ...ofQueue(queue), state }, value })),
    ),
    ...seriesOf(queues, ofQueue, {
      skein_queue_oldest_waiting_seconds: ({ oldestWaitingMs }) => oldestWaitingMs / 1_000,
      skein_queue_workers: ({ workers }) => workers,
      skein_queue_paused: ({ isPaused }) => isPaused,
      skein_queue_size_bytes: ({ sizeBytes }) => sizeBytes,
      skein_queue_added_jobs_total: ({ totals }) => totals.added,
      skein_queue_completed_jobs_total: ({ totals }) => totals.completed,
      skein_queue_dead_jobs_total: ({ totals }) => totals.dead,
      skein_queue_failed_attempts_total: ({ totals }) => totals.failed,
      skein_queue_lost_attempts_total: ({ totals }) => totals.lost,
    }),
  }
}

export function cacheMetrics({ cacheBytes, items }: CacheStatus): MetricValues {
  return {
    skein_cache_limit_bytes: cacheBytes,
    ...seriesOf(items, ({ namespace = 'default' }) => ({ namespace }), {
      skein_cache_size_bytes: ({ sizeBytes }) => sizeBytes,
      skein_cache_entries: ({ entries }) => entries,
      skein_cache_hits_total: ({ hits }) => hits,
      skein_cache_misses_total: ({ misses }) => misses,
      skein_cache_evictions_total: ({ evictions }) => evictions,
    }),
  }
}

/** Builds one metric for each measure, with a sample for each item. Undefined values are skipped. */
function seriesOf<Item>(items: readonly Item[], labels: (item: Item) => MetricLabels, measures: Measures<Item>): MetricValues {
  const samplesOf = (measure: Measures<Item>[string]): readonly PrometheusSample[] =>
    items.flatMap((item) => {
      const value = measure(item)
      return value === undefined ? [] : { labels: labels(item), value: Number(value) }
    })
  return Object.fromEntries(Object.entries(measures).map(([name, measure]) => [name, samplesOf(measure)]))
}

function labelsOf({ namespace }: InNamespace, labels: MetricLabels): MetricLabels {
  return namespace === undefined ? labels : { namespace, ...labels }
}

function secondsOf(date: Date | undefined): number | undefined {
  return date && date.getTime() / 1_000
}

/** A pause or a rollback that a person has asked for is no failure. */
function hasFailedRollout(view: StoreView, { id, rollout, gate }: Service): boolean {
  if (gate?.state === 'failed') return true
  if (rollout?.phase === 'paused') return view.service(id)?.rollout?.isPausedByRequest !== true
  return rollout?.rollback?.isAutomatic === true && rollout.isDismissed !== true
}

/** Evaluates the last run that finished without being stopped, so that the next run does not clear a failure until it succeeds. */
function hasFailedRun({ state, runs = [] }: NonNullable<Service['job']>): boolean {
  if (state === 'failed' || state === 'succeeded') return state === 'failed'
  const last = runs.find((run) => run.endedAt !== undefined && run.state !== 'stopped')
  return last !== undefined && last.state !== 'succeeded'
}

/** 0 if the job has never succeeded. A one-off job has no record of runs, but its tasks show when it ended. */
function lastSuccessMs(view: StoreView, { id, job }: Service): number {
  if (job?.lastSuccessAt !== undefined || job?.state !== 'succeeded') return job?.lastSuccessAt?.getTime() ?? 0
  let endMs = 0
  for (const task of view.tasksOfService(id)) if (task.observed === 'complete') endMs = Math.max(endMs, task.observedAtMs)
  return endMs
}
