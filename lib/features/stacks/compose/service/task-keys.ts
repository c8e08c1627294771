/**
 * A table of the Compose service keys that map directly to one field of the task template. Each row names that field, and the
 * parser of the YAML value. Supporting another such key needs only a new row.
 */

import type { TaskTemplate } from '../../../../model/spec/service.js'
import type { Diagnostics } from '../diagnostics.js'
import { readDuration, readText, type YamlField } from '../fields.js'
import type { FieldReader } from '../readers.js'
import { readReady } from './health.js'

type Row = {
  [Name in keyof TaskTemplate]-?: { readonly field: Name; readonly read: FieldReader<NonNullable<TaskTemplate[Name]>> }
}[keyof TaskTemplate]

const rows = {
  stop_signal: { field: 'stopSignal', read: readSignal },
  stop_grace_period: { field: 'stopGraceMs', read: readDuration },
  'x-skein-self-fence-after': { field: 'selfFenceAfterMs', read: readDuration },
  'x-skein-ready': { field: 'ready', read: readReady },
} as const satisfies Record<string, Row>

type Key = keyof typeof rows
const entries = Object.entries(rows) as [Key, Row][]

export const plainTaskReaders = Object.fromEntries(entries.map(([key, { read }]) => [key, read])) as {
  [Each in Key]: (typeof rows)[Each]['read']
}

/** Each field's path in a spec, and its key. */
export const plainTaskPaths = entries.map(([key, { field }]) => [`task.${field}`, key] as const)

export function plainTaskFields(declared: { readonly [Each in Key]?: unknown }): Partial<TaskTemplate> {
  return Object.fromEntries(entries.map(([key, { field }]) => [field, declared[key]]))
}

/** `TERM` is SIGTERM, as for Docker. */
function readSignal(field: YamlField, diagnostics: Diagnostics): string | undefined {
  const name = readText(field, diagnostics)
  return name !== undefined && /^[A-Z][A-Z0-9]*$/.test(name) && !name.startsWith('SIG') ? `SIG${name}` : name
}
