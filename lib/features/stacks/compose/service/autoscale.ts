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

const readMetricKeys = mapOf({ name: readText, target: readAmount, path: readText, port: readScalar })

const readQueueKeys = mapOf({ name: readText, target: readAmount })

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
