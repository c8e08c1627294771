/** Reads `healthcheck:` of a service. */
import type { HealthCheck } from '../model/health.js'
import { type Field, readCount, readDuration, readFlag, readText, wrong } from './fields.js'
import type { Findings } from './notes.js'
import { defined, listOf, mapOf, readScalar, unlessEmpty } from './readers.js'

const readKeys = mapOf({
  test: readTest,
  disable: readFlag,
  interval: readDuration,
  timeout: readDuration,
  retries: readCount,
  start_period: readDuration,
  start_interval: readDuration,
  'x-skein-http': mapOf({ path: readText, port: readPort }),
  'x-skein-tcp': mapOf({ port: readPort }),
})

export function readHealth(field: Field, findings: Findings): HealthCheck | undefined {
  const { test, disable, 'x-skein-http': http, 'x-skein-tcp': tcp, ...times } = readKeys(field, findings)
  if (disable === true || test === 'none') return { disabled: true }
  return unlessEmpty(
    defined({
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

function readTest(field: Field, findings: Findings): readonly string[] | 'none' | undefined {
  const { source } = field
  if (source.kind === 'scalar') return ['/bin/sh', '-c', source.text]
  const [kind, ...words] = listOf((item) => readScalar(item, findings) ?? '')(field, findings) ?? []
  if (kind === undefined) return undefined
  if (kind === 'NONE') return 'none'
  if (kind === 'CMD' && words.length > 0) return words
  if (kind === 'CMD-SHELL' && words.length > 0) return ['/bin/sh', '-c', ...words]
  return wrong(field, 'a command line, ["CMD", …], ["CMD-SHELL", "…"] or ["NONE"]', findings)
}

/** A number, or the name of one of the service's ports. */
export function readPort(field: Field, findings: Findings): number | string | undefined {
  const text = readScalar(field, findings)
  return text !== undefined && /^\d+$/.test(text) ? Number(text) : text
}
