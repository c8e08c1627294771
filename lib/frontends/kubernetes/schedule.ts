/** Exports a job's cron schedule for a Kubernetes CronJob, which takes five plain fields, with Sunday as 0. */

import type { ResolvedSchedule } from '../../model/spec/mode.js'
import type { ExportDraft, ExportedService } from './draft.js'

const named = /^@(?:yearly|annually|monthly|weekly|daily|midnight|hourly)$/
const wellSpelled = /^[A-Z][a-z]+(?:[/_][A-Z][a-z]+)+$/
const value = '(?:\\d+|JAN|FEB|MAR|APR|MAY|JUN|JUL|AUG|SEP|OCT|NOV|DEC|SUN|MON|TUE|WED|THU|FRI|SAT)'
const itemForm = new RegExp(`^(?:\\*|${value}(?:-${value})?)(?:/\\d+)?$`)

export function scheduleOf(
  draft: ExportDraft,
  app: ExportedService,
  { cron, timezone, overlap, suspended }: ResolvedSchedule,
): object {
  const fields = cron.trim().toUpperCase().replaceAll('?', '*').split(/\s+/)
  const second = fields.length === 6 ? fields.shift() : '0'
  const schedule = named.test(cron.trim().toLowerCase()) ? cron.trim().toLowerCase() : fiveFields(fields)
  const at = 'mode.schedule.cron'
  if (schedule === undefined)
    draft.note(app, at, `a CronJob cannot express "${cron}", so it is suspended; write another schedule`)
  else if (Number(second) !== 0) draft.note(app, at, 'a CronJob has no seconds, and runs at most once a minute')
  // Kubernetes knows a zone only in its exact spelling. Intl may answer with an older name, such as Asia/Calcutta.
  const { timeZone } = new Intl.DateTimeFormat('en-US', { timeZone: timezone }).resolvedOptions()
  return {
    schedule: schedule ?? '@yearly',
    timeZone: timeZone.toLowerCase() !== timezone.toLowerCase() && wellSpelled.test(timezone) ? timezone : timeZone,
    concurrencyPolicy: overlap === 'replace' ? 'Replace' : 'Forbid',
    suspend: suspended || schedule === undefined || undefined,
  }
}

function fiveFields(fields: readonly string[]): string | undefined {
  const days = fields[4]
    ?.split(',')
    .map((item) => item.replace(/^7$/, '0').replace(/^(\w+)-(?:7|SUN)$/, (_, from) => `${from}-6,0`))
  const plain = [...fields.slice(0, 4), days?.join(',') ?? '']
  const isPlain = fields.length === 5 && plain.every((field) => field.split(',').every((item) => itemForm.test(item)))
  return isPlain && !/(?<!\/)7|-SUN/.test(plain[4] ?? '') ? plain.join(' ') : undefined
}
