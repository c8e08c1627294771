/**
 * A table of the Compose service keys that map directly to one field of the task template. Each row names that field, and the
 * parser of the YAML value. Supporting another such key needs only a new row.
 */

import type { TaskTemplate } from '../../../../model/spec/service.js'
import type { Diagnostics } from '../diagnostics.js'
import { readDuration, readText, type YamlField } from '../fields.js'
import { fieldsFrom, type KeyTable, pathsOf, readersOf } from '../key-table.js'
import type { FieldValues } from '../readers.js'
import { readCertificates } from './certificates.js'
import { readReady } from './health.js'

/**
 * @composeKeys services
 * - `stop_signal`, `stop_grace_period`: These set the signal that stops a task, and the time until it is killed.
 * - `x-skein-self-fence-after`: A node stops the task after this long without a manager. Use it for a task that must never run
 *   twice, as in the [example](docs/guides/stack-files.md#an-example).
 * - `x-skein-certificates`: This [mounts the certificates of routes](docs/guides/https.md#give-a-certificate-to-a-service).
 * - `x-skein-ready`: This defines a [readiness check](docs/guides/health.md#readiness).
 */
const rows = {
  stop_signal: { field: 'stopSignal', read: readSignal },
  stop_grace_period: { field: 'stopGraceMs', read: readDuration },
  'x-skein-self-fence-after': { field: 'selfFenceAfterMs', read: readDuration },
  'x-skein-certificates': { field: 'certificates', read: readCertificates },
  'x-skein-ready': { field: 'ready', read: readReady },
} as const satisfies KeyTable<TaskTemplate>

export const plainTaskReaders = readersOf(rows)

/** Each field's path in a spec, and its key. */
export const plainTaskPaths = pathsOf(rows, 'task.', '')

export function plainTaskFields(declared: FieldValues<typeof plainTaskReaders>): Partial<TaskTemplate> {
  return fieldsFrom(rows, declared)
}

/** `TERM` is SIGTERM, as for Docker. */
function readSignal(field: YamlField, diagnostics: Diagnostics): string | undefined {
  const name = readText(field, diagnostics)
  return name !== undefined && /^[A-Z][A-Z0-9]*$/.test(name) && !name.startsWith('SIG') ? `SIG${name}` : name
}
