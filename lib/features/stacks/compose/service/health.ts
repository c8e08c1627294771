/** Reads a Compose service's `healthcheck:`, and its readiness check `x-skein-ready:`. */
import type { HealthCheck, ReadyCheck } from '../../../../model/spec/health.js'
import type { Diagnostics } from '../diagnostics.js'
import { readCount, readDuration, readFlag, readText, reportUnexpected, type YamlField } from '../fields.js'
import { listOf, mapOf, omitUndefined, readScalar, unlessEmpty } from '../readers.js'

/**
 * @composeKeys services.healthcheck.x-skein-http services.x-skein-ready.http services.x-skein-ready.x-skein-http
 * - `path`, `port`: The check requests this path, by default `/`. The port is a number, or the name of one of the service's
 *   ports.
 */
const readHttp = mapOf({ path: readText, port: readPort })

/**
 * @composeKeys services.healthcheck.x-skein-tcp services.x-skein-ready.tcp services.x-skein-ready.x-skein-tcp
 * - `port`: The check connects to this port, which is a number or the name of one of the service's ports.
 */
const readTcp = mapOf({ port: readPort })

/**
 * @composeKeys services.healthcheck
 * - `test`, `disable`, `interval`, `timeout`, `retries`, `start_period`, `start_interval`: These define the [health
 *   check](docs/guides/health.md).
 * - `x-skein-http`, `x-skein-tcp`: These check the task with an HTTP request or a TCP connection, instead of `test`.
 */
const readKeys = mapOf({
  test: readTest,
  disable: readFlag,
  interval: readDuration,
  timeout: readDuration,
  retries: readCount,
  start_period: readDuration,
  start_interval: readDuration,
  'x-skein-http': readHttp,
  'x-skein-tcp': readTcp,
})

export function readHealth(field: YamlField, diagnostics: Diagnostics): HealthCheck | undefined {
  const { test, disable, 'x-skein-http': http, 'x-skein-tcp': tcp, ...times } = readKeys(field, diagnostics)
  if (disable === true || test === 'none') return { disabled: true }
  return unlessEmpty(
    omitUndefined({
      command: test,
      http: http && { path: '/', ...http },
      tcp,
      // For Docker, zero selects the default.
      intervalMs: times.interval || undefined,
      timeoutMs: times.timeout || undefined,
      retries: times.retries || undefined,
      startPeriodMs: times.start_period,
      startIntervalMs: times.start_interval || undefined,
    }),
  )
}

/**
 * @composeKeys services.x-skein-ready
 * - `test`, `x-skein-http`, `x-skein-tcp`, `disable`, `interval`, `timeout`, `retries`: These mean the same as in `healthcheck`.
 * - `http`, `tcp`: These are short for `x-skein-http` and `x-skein-tcp`.
 */
const readReadyKeys = mapOf({
  test: readTest,
  http: readHttp,
  tcp: readTcp,
  // The block may be a copy of `healthcheck:`.
  'x-skein-http': readHttp,
  'x-skein-tcp': readTcp,
  disable: readFlag,
  interval: readDuration,
  timeout: readDuration,
  retries: readCount,
})

export function readReady(field: YamlField, diagnostics: Diagnostics): ReadyCheck | undefined {
  const declared = readReadyKeys(field, diagnostics)
  const { test, http = declared['x-skein-http'], tcp = declared['x-skein-tcp'], interval, timeout, retries } = declared
  if (declared.disable === true || test === 'none') return undefined
  return omitUndefined({
    command: test,
    http: http && { path: '/', ...http },
    tcp,
    intervalMs: interval,
    timeoutMs: timeout,
    retries,
  })
}

function readTest(field: YamlField, diagnostics: Diagnostics): readonly string[] | 'none' | undefined {
  const { source } = field
  if (source.kind === 'scalar') return ['/bin/sh', '-c', source.text]
  const [kind, ...args] = listOf((item) => readScalar(item, diagnostics) ?? '')(field, diagnostics) ?? []
  if (kind === undefined) return undefined
  if (kind === 'NONE') return 'none'
  if (kind === 'CMD' && args.length > 0) return args
  if (kind === 'CMD-SHELL' && args.length > 0) return ['/bin/sh', '-c', ...args]
  return reportUnexpected(field, 'a command line, ["CMD", …], ["CMD-SHELL", "…"] or ["NONE"]', diagnostics)
}

/** A number, or the name of one of the service's ports. */
export function readPort(field: YamlField, diagnostics: Diagnostics): number | string | undefined {
  const text = readScalar(field, diagnostics)
  return text !== undefined && /^\d+$/.test(text) ? Number(text) : text
}
