/**
 * Computes the leader's Prometheus metrics for services, jobs, duties (singletons, cron jobs and leader callbacks), queues,
 * volumes, backups, caches and nodes. Does no I/O.
 * `npm run reference` writes docs/reference/metrics.md from the doc comments of the metrics.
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
    /** @labels queue */
    ...seriesOf([...view.queues.all()], (queue) => labelsOf(queue, { queue: queue.name }), {
      /** Times that the queue's schedules have skipped. */
      skein_queue_schedule_skips_total: ({ skipped = 0 }) => skipped,
    }),
    /** @labels service */
    ...seriesOf(services, ofService, {
      /** Running replicas that pass their readiness check, if they have one. */
      skein_service_ready_tasks: ({ ready, running }) => ready ?? running,
      /** Restarts of tasks that exited or crashed, since this manager started. */
      skein_service_restarts_total: ({ id }) => restartsOf(id),
      /** Crashes in the last day, of the replica that has the most. */
      skein_service_recent_crashes: ({ id }) => {
        const record = view.service(id)
        return record && recentCrashes(view, record, wallMs).length
      },
      /** 1 if a failure has paused the rollout or rolled it back, or a pre-deploy task has failed. The next deploy resets it. */
      skein_service_rollout_failed: (service) => hasFailedRollout(view, service),
      /** When the latest rollout began. */
      skein_service_rollout_start_seconds: ({ rollout }) => secondsOf(rollout?.startedAt),
      /** 1 while an autoscaled service cannot scale to match its load. */
      skein_service_scaling_hindered: ({ scaling, spec }) => spec.autoscale && scaling?.obstacle !== undefined,
      /** 1 during a run of the job. */
      skein_job_running: ({ job }) => job && job.state === 'running',
      /** 1 from a failed run until a run succeeds. */
      skein_job_failed: ({ job }) => job && hasFailedRun(job),
      /** When a run last succeeded, or 0 if none has. */
      skein_job_last_success_seconds: (service) => service.job && lastSuccessMs(view, service) / 1_000,
      /** When the next run is scheduled. */
      skein_job_next_run_seconds: ({ job }) => secondsOf(job?.nextRunAt),
    }),
    /** 1 for the phase of the latest rollout. @labels service phase */
    skein_service_rollout_phase: services.flatMap(({ rollout, ...service }) =>
      rollout === undefined ? [] : { labels: { ...ofService(service), phase: rollout.phase }, value: 1 },
    ),
    /** @labels service */
    ...seriesOf(usage.services, ofService, {
      /** CPU used by the service's tasks. */
      skein_service_cpu_cores: ({ cpus }) => cpus,
      /** Memory used by the service's tasks. */
      skein_service_memory_bytes: ({ memoryBytes }) => memoryBytes,
      /** The service's open connections at the proxies. */
      skein_service_open_connections: ({ connections }) => connections,
      /** The service's open requests at the proxies. */
      skein_service_requests_in_flight: ({ requestsInFlight }) => requestsInFlight,
      /** The mean of the gauge that `autoscale.metric` names. */
      skein_service_autoscale_metric: ({ metric }) => metric,
    }),
    /** @labels duty */
    ...seriesOf(duties, (duty) => labelsOf(duty, { duty: duty.name }), {
      /** Failures of a singleton, cron job or leader-only work since its last success, up to 20. */
      skein_duty_failed_runs: (duty) => failedRuns(duty, wallMs),
      /** When the last successful run among the latest 20 finished, or 0. */
      skein_duty_last_success_seconds: ({ runs }) => (runs.find(({ outcome }) => outcome === 'ok')?.endedMs ?? 0) / 1_000,
    }),
    /** Always 1. The labels describe the node. @labels node role state availability */
    skein_node_info: nodes.map(({ name, role, state, availability }) => ({
      labels: { node: name, role, state, availability },
      value: 1,
    })),
    /** @labels node */
    ...seriesOf(nodes, ofNode, {
      /** The age of the node's oldest unfinished write. */
      skein_node_disk_write_age_seconds: ({ load }) => load && (load.writeAgeMs ?? 0) / 1_000,
      /** When the node's own certificate expires. */
      skein_node_certificate_end_seconds: ({ load }) => secondsOf(load?.certificateEnds),
      /** Free space for the node's data directory or for Docker's data, whichever is less. */
      skein_node_disk_free_bytes: ({ load }) => load && leastFreeBytes(load),
      /** The peer's mean event loop lag over 30 s. */
      skein_node_event_loop_lag_seconds: ({ load }) => load?.sustainedLagMs && load.sustainedLagMs / 1_000,
      /** 1 while the peer's event loop lag counts as overload. */
      skein_node_overloaded: ({ load }) => load && isLagging(load),
    }),
    /** Unplanned elections in the last hour. */
    skein_recent_failovers: recentFailovers(view, wallMs).length,
    /** @labels node */
    ...seriesOf(usage.nodes, ofNode, {
      /** CPU used by the node's tasks. */
      skein_node_cpu_cores: ({ cpus }) => cpus,
      /** Memory used by the node's tasks. */
      skein_node_memory_bytes: ({ memoryBytes }) => memoryBytes,
      /** CPU used by the whole host. */
      skein_node_host_cpu_cores: ({ hostCpus }) => hostCpus,
      /** Memory used by the whole host. */
      skein_node_host_memory_bytes: ({ hostMemoryBytes }) => hostMemoryBytes,
      /** The node's CPU capacity. */
      skein_node_capacity_cpu_cores: ({ capacity }) => capacity?.cpus,
      /** The node's memory capacity. */
      skein_node_capacity_memory_bytes: ({ capacity }) => capacity?.memoryBytes,
    }),
    /** @labels severity */
    ...seriesOf(['critical', 'warning'], (severity) => ({ severity }), {
      /** Problems that `skein status` lists. */
      skein_problems: (severity) => problems?.items.filter((problem) => problem.severity === severity).length,
      /** Problems whose current state is unknown. */
      skein_problems_unknown: (severity) => problems?.items.filter((each) => each.severity === severity && each.stale).length,
    }),
    ...(problems && {
      /** Above 0 while the list may lack problems, because nodes do not report. */
      skein_problems_unchecked: problems.unchecked?.length ?? Number(problems.stale),
    }),
  }
}

export function volumeMetrics(view: StoreView, wallMs: number): MetricValues {
  const statsOf = dataStatsOf(view, wallMs)
  const names = new Set([...Array.from(view.volumes(), ({ name }) => name), ...sizesByName(view).keys()])
  const volumes = [...names].map((name) => ({ name, ...inNamespace(namespaceOfData(view, name)), ...statsOf(name) }))
  /** @labels volume */
  return seriesOf(
    volumes,
    (each) => labelsOf(each, { volume: each.namespace === undefined ? each.name : unscopedData(each.name) }),
    {
      /** The volume's size. */
      skein_volume_size_bytes: ({ sizeBytes }) => sizeBytes,
      /** The number of the volume's snapshots. */
      skein_volume_copies: ({ name }) => copiesOf(view, name).length,
      /** The age of the volume's newest reachable snapshot. */
      skein_volume_copy_age_seconds: ({ copiedAt }) => copiedAt && Math.max(0, wallMs - copiedAt.getTime()) / 1_000,
      /** 1 if a scheduled snapshot is overdue. */
      skein_volume_copy_overdue: ({ isCopyOverdue = false }) => isCopyOverdue,
    },
  )
}

export function backupMetrics(view: StoreView, wallMs: number): MetricValues {
  const { lastGood, schedule } = backupStatus(view, wallMs)
  return {
    ...(lastGood && {
      /** The age of the last successful off-site backup. Absent if there is none. */
      skein_backup_age_seconds: Math.max(0, wallMs - lastGood.startedAt.getTime()) / 1_000,
      /** The size of the last successful off-site backup. Absent if there is none. */
      skein_backup_size_bytes: lastGood.sizeBytes,
    }),
    ...(schedule && {
      /** 1 if the backup schedule has failed, is overdue or is paused, or if its last backup is damaged. */
      skein_backup_failing: Number(schedule.state !== 'waiting' && schedule.state !== 'running'),
    }),
  }
}

export function queueMetrics(queues: readonly QueueStatus[]): MetricValues {
  const ofQueue = (queue: QueueStatus): MetricLabels => labelsOf(queue, { queue: queue.name })
  return {
    /** The queue's jobs in each state. @labels queue state */
    skein_queue_jobs: queues.flatMap((queue) =>
      Object.entries(queue.counts).map(([state, value]) => ({ labels: { ...ofQueue(queue), state }, value })),
    ),
    /** @labels queue */
    ...seriesOf(queues, ofQueue, {
      /** For how long the oldest waiting job has been due. */
      skein_queue_oldest_waiting_seconds: ({ oldestWaitingMs }) => oldestWaitingMs / 1_000,
      /** For how long the oldest job that is blocked behind its group has been due. */
      skein_queue_oldest_blocked_seconds: ({ oldestBlockedMs = 0 }) => oldestBlockedMs / 1_000,
      /** The queue's connected workers. */
      skein_queue_workers: ({ workers }) => workers,
      /** 1 while the queue is paused. */
      skein_queue_paused: ({ isPaused }) => isPaused,
      /** The size of the queue's jobs. */
      skein_queue_size_bytes: ({ sizeBytes }) => sizeBytes,
      /** Jobs added since the queue was last empty and without settings. */
      skein_queue_added_jobs_total: ({ totals }) => totals.added,
      /** Jobs completed since the queue was last empty and without settings. */
      skein_queue_completed_jobs_total: ({ totals }) => totals.completed,
      /** Jobs that became dead since the queue was last empty and without settings. */
      skein_queue_dead_jobs_total: ({ totals }) => totals.dead,
      /** Attempts that failed. */
      skein_queue_failed_attempts_total: ({ totals }) => totals.failed,
      /** Attempts that lost their worker. */
      skein_queue_lost_attempts_total: ({ totals }) => totals.lost,
    }),
  }
}

export function cacheMetrics({ cacheBytes, items }: CacheStatus): MetricValues {
  return {
    /** The setting `cacheBytes`. */
    skein_cache_limit_bytes: cacheBytes,
    /** @labels namespace */
    ...seriesOf(items, ({ namespace = 'default' }) => ({ namespace }), {
      /** The size of the entries in the cache. */
      skein_cache_size_bytes: ({ sizeBytes }) => sizeBytes,
      /** The number of entries in the cache. */
      skein_cache_entries: ({ entries }) => entries,
      /** Reads that found an entry, since this leader was elected. */
      skein_cache_hits_total: ({ hits }) => hits,
      /** Reads that found no entry, since this leader was elected. */
      skein_cache_misses_total: ({ misses }) => misses,
      /** Entries that were evicted, since this leader was elected. */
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
