import { isOneOf } from '../base/errors.js'
import type { Call } from '../protocol/contract/call.js'
import type { Cluster } from '../protocol/contract/cluster.js'

/** Well below the 10 s after which Prometheus gives a scrape up. */
const deadlineMs = 2_000
const callerMistakes = ['ERR_SKEIN_INVALID_OPTION', 'ERR_SKEIN_FORBIDDEN', 'ERR_SKEIN_ABORTED'] as const

/**
 * Returns the metrics of the namespace's queues in Prometheus's text format, for your app's own `/metrics`. It works on any peer or
 * client. If the cluster does not respond within `deadlineMs`, by default 2,000, the text has only `skein_queue_metrics_up 0`.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION, ERR_SKEIN_FORBIDDEN, ERR_SKEIN_ABORTED
 * @example
 * import express from 'express'
 * import { queueMetrics } from 'skein'
 *
 * express().get('/metrics', async (_request, response) => {
 *   response.type('text/plain').send(await queueMetrics(cluster))
 * })
 */
export async function queueMetrics(cluster: Pick<Cluster, 'queues'>, o?: Call): Promise<string> {
  const list = await cluster.queues.list({ ...o, deadlineMs: o?.deadlineMs ?? deadlineMs }).catch((error: unknown) => {
    // An outage of the cluster must not cost the app its own metrics.
    if (isOneOf(error, callerMistakes)) throw error
  })
  const [{ prometheusText }, workload] = await Promise.all([
    import('../features/web/monitoring/prometheus.js'),
    import('./status/workload-metrics.js'),
  ])
  const queues = list === undefined || list.stale ? undefined : list.items
  return prometheusText({
    ...workload.queueMetrics(queues ?? []),
    /** Only in the text of `queueMetrics()`: 1 if the cluster has reported its queues, otherwise 0. */
    skein_queue_metrics_up: Number(queues !== undefined),
  })
}
