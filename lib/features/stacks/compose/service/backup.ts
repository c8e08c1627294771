/** Reads `x-skein-backup`. */
import type { VolumeBackup } from '../../../../model/data/volume-backup.js'
import { type Field, readCount, readDuration, readText } from '../fields.js'
import { type Findings, refuse } from '../notes.js'
import { defined, mapOf } from '../readers.js'
import { readCommand } from './command.js'

const readKeys = mapOf({ cron: readText, timezone: readText, keep: readCount, before: readBefore, timeout: readDuration })

/** A cron expression, or a map. */
export function readBackup(field: Field, findings: Findings): VolumeBackup | undefined {
  if (field.source.kind === 'scalar') return { cron: field.source.text }
  const { cron, timeout, ...rest } = readKeys(field, findings)
  if (cron === undefined) return refuse(field, 'missing `cron`, as "0 3 * * *"', findings)
  return { cron, ...rest, ...defined({ timeoutMs: timeout }) }
}

/** A text goes to a shell, as that of a health check does. A dump is usually redirected into the volume. */
function readBefore(field: Field, findings: Findings): readonly string[] | undefined {
  const { source } = field
  return source.kind === 'scalar' && source.text.trim() !== '' ? ['/bin/sh', '-c', source.text] : readCommand(field, findings)
}
