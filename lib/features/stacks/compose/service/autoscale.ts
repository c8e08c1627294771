/**
 * Reads `x-skein-autoscale` of a Compose service: the bounds of its replica count, and the load targets for each replica. Errors
 * are recorded in `diagnostics`, and the reader then returns undefined.
 */
import type { Autoscale, AutoscaleMetric, AutoscaleQueue } from '../../../../model/spec/autoscale.js'
import { type Diagnostics, recordError } from '../diagnostics.js'
import { readCount, readDuration, readText, reportUnexpected, type YamlField } from '../fields.js'
import { type FieldReader, mapOf, omitUndefined, readScalar } from '../readers.js'

const numberOf =
  (form: RegExp, expected: string): FieldReader<number> =>
  (field, diagnostics) => {
    const text = field.source.kind === 'scalar' ? field.source.text : ''
    return form.test(text) ? Number.parseFloat(text) : reportUnexpected(field, expected, diagnostics)
  }
const readAmount = numberOf(/^\d{1,15}(?:\.\d{1,9})?$/, 'a number, as 20')
const readPercent = numberOf(/^\d{1,9}(?:\.\d{1,9})?%?$/, 'a percentage of the reservation, as 70')

/**
 * @composeKeys services.x-skein-autoscale.metric services.deploy.x-skein-autoscale.metric
 * - `name`, `target`: These give the name of the gauge, and the value that one replica should report.
 * - `path`, `port`: These say where the task serves its metrics.
 */
const readMetricKeys = mapOf({ name: readText, target: readAmount, path: readText, port: readScalar })

/**
 * @composeKeys services.x-skein-autoscale.queue services.deploy.x-skein-autoscale.queue
 * - `name`, `target`: These give the name of the queue, and the number of waiting and active jobs for each replica.
 */
const readQueueKeys = mapOf({ name: readText, target: readAmount })

/**
 * @composeKeys services.x-skein-autoscale services.deploy.x-skein-autoscale
 * - `min`, `max`: These limit the number of replicas. With `min: 0`, an idle service sleeps.
 * - `cpu`, `memory`: These set the target usage, in percent of the reservation.
 * - `requests_per_second`, `rps`: This sets the target rate of requests for each replica. `rps` is short for
 *   `requests_per_second`.
 * - `metric`, `queue`: The service scales on a Prometheus gauge that its tasks report, or on the jobs of a queue.
 * - `down_after`: The load must stay low for this long before the service shrinks or sleeps.
 * - `wake_timeout`: A request to a sleeping service waits this long for a replica.
 */
const readKeys = mapOf({
  min: readCount,
  max: readCount,
  cpu: readPercent,
  memory: readPercent,
  requests_per_second: readAmount,
  rps: readAmount,
  metric: readMetric,
  queue: readQueue,
  down_after: readDuration,
  wake_timeout: readDuration,
})

export function readAutoscale(field: YamlField, diagnostics: Diagnostics): Autoscale | undefined {
  const before = diagnostics.problems.length
  const declared = readKeys(field, diagnostics)
  const {
    min = 1,
    max,
    rps,
    requests_per_second: requestsPerSecond = rps,
    down_after: downAfterMs,
    wake_timeout: wakeTimeoutMs,
    ...rest
  } = declared
  if (diagnostics.problems.length > before) return undefined
  if (max === undefined) return recordError(field, 'missing `max`, the most replicas', diagnostics)
  return { min, max, ...rest, ...omitUndefined({ requestsPerSecond, downAfterMs, wakeTimeoutMs }) }
}

/** A name alone takes the default target. */
function readQueue(field: YamlField, diagnostics: Diagnostics): AutoscaleQueue | undefined {
  const before = diagnostics.problems.length
  const { name, target } =
    field.source.kind === 'scalar' ? { name: readText(field, diagnostics), target: undefined } : readQueueKeys(field, diagnostics)
  if (diagnostics.problems.length > before) return undefined
  return name === undefined ? recordError(field, 'missing `name`', diagnostics) : { name, ...omitUndefined({ target }) }
}

function readMetric(field: YamlField, diagnostics: Diagnostics): AutoscaleMetric | undefined {
  const before = diagnostics.problems.length
  const { name, target, path, port } = readMetricKeys(field, diagnostics)
  if (diagnostics.problems.length > before) return undefined
  if (name === undefined || target === undefined)
    return recordError(field, `missing \`${name === undefined ? 'name' : 'target'}\``, diagnostics)
  return { name, target, ...omitUndefined({ path, port: port !== undefined && /^\d+$/.test(port) ? Number(port) : port }) }
}
