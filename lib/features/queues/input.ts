/** Validates what an app passes to a queue. Every error starts with a label, such as `queue mail: add`. Pure. */
import { types } from 'node:util'
import * as v from 'valibot'
import { toBytes } from '../../base/bytes.js'
import { SkeinError } from '../../base/errors.js'
import { sumBy } from '../../base/values/sum.js'
import { packData } from '../../base/wire/app-data.js'
import { leadingMarkMessage, losesLeadingMark } from '../../base/wire/leading-mark.js'
import { roundUpMs } from '../../model/apps/kv.js'
import {
  dataBytesMax,
  isInRange,
  isName,
  type NewJob,
  queueNameMessage,
  type queueOptionRanges,
  rangeMessage,
} from '../../model/apps/queue.js'
import { keyChangesSchema } from '../../protocol/contract/apps/queues.js'
import { invalidOption, rejectUnknownOptions } from '../../protocol/contract/call-options.js'
import type { MethodParams } from '../../protocol/contract/control.js'
import { unexpectedOptionError } from '../coordination/duty-options.js'
import type { JobDefaults, JobKeys, JobOptions, JobWrite } from './types.js'

export type KeyChanges = NonNullable<MethodParams<'queues.add'>['entries'][number]['keys']>

export const defaultOptions = ['priority', 'attemptsMax', 'backoffMs', 'backoffMaxMs', 'timeoutMs']
export const jobOptions = ['id', 'replace', 'delayMs', 'group', 'after', 'ignoreFailures', ...defaultOptions]

/**
 * Rejects an option of a job among the options of the call. The general advice for `timeoutMs` is `deadlineMs`, which would be
 * accepted and leave the job without a timeout.
 */
export function rejectMisplaced(
  label: string,
  o: unknown,
  options: readonly string[],
  example: (option: string) => string,
): void {
  const [option] = Object.entries(o ?? {}).find(([name, value]) => value !== undefined && options.includes(name)) ?? []
  if (option !== undefined)
    throw invalidOption(option, `${label}: ${option} is an option of each job; write ${example(option)}`, undefined)
}

export function numberOf(label: string, option: keyof typeof queueOptionRanges, value: unknown, byDefault: number): number {
  if (value === undefined) return byDefault
  // `dueAt - Date.now()` is negative for a job that is overdue.
  if (option === 'delayMs' && typeof value === 'number' && value < 0) return 0
  const rounded = option.endsWith('Ms') ? roundUpMs(value) : value
  if (isInRange(option, rounded)) return rounded
  throw unexpectedOptionError(label, option, rangeMessage(option), value)
}

export function nameOf(label: string, option: string, value: unknown): string {
  if (!isName(value)) throw unexpectedOptionError(label, option, queueNameMessage, value)
  if (losesLeadingMark(value)) throw unexpectedOptionError(label, option, leadingMarkMessage, value)
  return value
}

/** @param id The id of a job that names none. @throws {SkeinError} ERR_SKEIN_INVALID_OPTION, ERR_SKEIN_TOO_LARGE */
export function newJobOf(label: string, data: unknown, o: JobOptions, defaults: JobDefaults, id: string): NewJob {
  const backoffMs = numberOf(label, 'backoffMs', o.backoffMs ?? defaults.backoffMs, 1_000)
  return [
    nameOf(label, 'id', o.id === undefined ? id : o.id),
    dataOf(label, data),
    numberOf(label, 'delayMs', o.delayMs, 0),
    numberOf(label, 'priority', o.priority ?? defaults.priority, 0),
    o.group === undefined ? '' : nameOf(label, 'group', o.group),
    [
      numberOf(label, 'attemptsMax', o.attemptsMax ?? defaults.attemptsMax, 5),
      backoffMs,
      numberOf(label, 'backoffMaxMs', o.backoffMaxMs ?? defaults.backoffMaxMs, Math.max(backoffMs, 3_600_000)),
      numberOf(label, 'timeoutMs', o.timeoutMs ?? defaults.timeoutMs, 0),
    ],
  ]
}

export function isReplacing(label: string, { id, replace = false }: JobOptions): boolean {
  if (typeof replace !== 'boolean') throw unexpectedOptionError(label, 'replace', 'expected true or false', replace)
  if (replace && id === undefined) throw unexpectedOptionError(label, 'id', 'expected the id of the job to replace', id)
  return replace
}

export function dataOf(label: string, data: unknown): Uint8Array {
  const packed = packData(data, 'data', dataBytesMax)
  if (!('message' in packed)) return packed
  if (packed.sizeBytes === undefined) throw invalidOption('data', `${label}: ${packed.message}`, undefined)
  const message = `${label}: ${packed.message}; store it elsewhere, and give the job its name`
  throw new SkeinError('ERR_SKEIN_TOO_LARGE', message, { what: 'data', size: packed.sizeBytes, limit: dataBytesMax })
}

/** Undefined if there is neither a check nor a write. @param earlier Comes before the new changes. */
export function keyChangesOf(label: string, { checks = [], writes = [] }: JobKeys, earlier?: KeyChanges): KeyChanges | undefined {
  for (const [option, items] of Object.entries({ checks, writes }))
    if (!Array.isArray(items)) throw unexpectedOptionError(label, option, 'expected an array, which may be empty', items)
  if (checks.length + writes.length === 0) return earlier
  const result = v.safeParse(keyChangesSchema, {
    checks: [...(earlier?.checks ?? []), ...checks.map(withOwnBytes)],
    writes: [...(earlier?.writes ?? []), ...writes.map((write, at) => writeOf(label, write, at))],
  })
  if (result.success) return result.output as KeyChanges
  const option = v.getDotPath(result.issues[0]) ?? 'writes'
  throw invalidOption(option, `${label}: ${option}: ${result.issues[0].message}`, undefined)
}

function writeOf(label: string, write: JobWrite, at: number): unknown {
  rejectUnknownOptions(`${label}: writes.${at}`, write, ['key', 'value', 'increment', 'delete', 'ttlMs'])
  const { delete: isDelete, ...rest }: { delete?: unknown; value?: unknown; increment?: unknown; ttlMs?: unknown } = { ...write }
  if (Number(isDelete === true) + Number(rest.value !== undefined) + Number(rest.increment !== undefined) === 1)
    return withOwnBytes({ ...rest, ...(rest.ttlMs !== undefined && { ttlMs: roundUpMs(rest.ttlMs) }) })
  const message = `${label}: writes.${at}: expected { key, value }, { key, increment } or { key, delete: true }`
  throw invalidOption(`writes.${at}`, message, undefined)
}

/** The app may reuse a buffer as soon as its call has returned. */
function withOwnBytes(item: object): unknown {
  const { value }: { value?: unknown } = { ...item }
  if (typeof value === 'string') return { ...item, value: toBytes(value) }
  return types.isUint8Array(value) ? { ...item, value: Buffer.from(value) } : item
}

/** What a part adds to a request. Each job, check and write is one item. */
export interface RequestWeight {
  readonly items: number
  readonly bytes: number
}

export function weightOfKeys(keys: KeyChanges | undefined): RequestWeight {
  const all = keys === undefined ? [] : [...keys.checks, ...keys.writes]
  return { items: all.length, bytes: sumBy(all, ({ key, value }) => Buffer.byteLength(key) + (value?.length ?? 0)) }
}

export function bytesOfJob([id, data, , , group]: NewJob): number {
  return Buffer.byteLength(id) + data.length + Buffer.byteLength(group)
}

export function tooLarge(label: string, what: string, size: number, limit: number, hint: string): SkeinError {
  return new SkeinError('ERR_SKEIN_TOO_LARGE', `${label}: ${size} ${what}, at most ${limit}; ${hint}`, { what, size, limit })
}
