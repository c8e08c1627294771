import { InvalidArgumentError } from 'commander'
import { dayMs } from '../../base/clock.js'
import { parseDurationMs } from '../../features/stacks/compose/values/duration.js'
import { parseMemoryBytes } from '../../features/stacks/compose/values/memory.js'
import { expectedNamespace, namespaceForm } from '../../model/tenants/namespace.js'

/** Parsers of flag values. Each error states what was expected, and commander adds the flag's name. */

export function count(text: string): number {
  if (/^\d{1,9}$/.test(text)) return Number(text)
  throw new InvalidArgumentError('Expected a whole number from 0.')
}

export function integer(text: string): number {
  if (/^-?\d{1,15}$/.test(text)) return Number(text)
  throw new InvalidArgumentError('Expected a whole number.')
}

export function percent(text: string): number {
  if (/^\d{1,3}(?:\.\d{1,9})?%?$/.test(text) && Number.parseFloat(text) <= 100) return Number.parseFloat(text)
  throw new InvalidArgumentError('Expected a number from 0 to 100, such as 10.')
}

export function ratio(text: string): number {
  if (/^\d?\.?\d{1,9}$/.test(text) && Number(text) <= 1) return Number(text)
  throw new InvalidArgumentError('Expected a number from 0 to 1, such as 0.2.')
}

/** Docker reads the digits as octal, with or without the leading 0. */
export function fileMode(text: string): number {
  if (/^0?[0-7]{3,4}$/.test(text)) return Number.parseInt(text, 8)
  throw new InvalidArgumentError('Expected permission bits, such as 0440.')
}

export function duration(text: string): number {
  const durationMs = parseFlagDurationMs(text)
  if (durationMs !== undefined) return durationMs
  throw new InvalidArgumentError('Expected a duration with a unit, such as 10s or 1m30s.')
}

/** Parses a Compose duration that may begin with days, such as `7d` or `1d12h`. Undefined if the text is invalid. */
export function parseFlagDurationMs(text: string): number | undefined {
  const [, days, rest] = /^(\d{1,9})d(.*)$/.exec(text) ?? []
  if (days === undefined) return parseDurationMs(text)
  const ms = Number(days) * dayMs + (parseDurationMs(rest || '0') ?? Number.NaN)
  return Number.isSafeInteger(ms) ? ms : undefined
}

export function timeout(text: string): number {
  const durationMs = duration(text)
  if (durationMs > 0) return durationMs
  throw new InvalidArgumentError('Expected a duration above 0, such as 30s.')
}

export function memoryBytes(text: string): number {
  const bytes = parseMemoryBytes(text)
  if (bytes !== undefined) return bytes
  throw new InvalidArgumentError('Expected an amount of memory, such as 64M or 1.5gb.')
}

export function cpus(text: string): number {
  if (/^\d{1,9}(?:\.\d{1,9})?$/.test(text) && Number(text) > 0) return Number(text)
  throw new InvalidArgumentError('Expected a number of CPUs above 0, such as 0.5.')
}

export function namespaceName(text: string): string {
  if (namespaceForm.test(text)) return text
  throw new InvalidArgumentError(`Expected ${expectedNamespace}.`)
}

/** `host:port`, `[::1]:port` or `:port`. */
export function hostPort(text: string): string {
  const found = /^(?:\[[0-9a-fA-F:.]+\]|[^\s:/@[\]]*):(\d{1,5})$/.exec(text)
  if (found !== null && Number(found[1]) <= 65_535) return text.startsWith(':') ? `0.0.0.0${text}` : text
  throw new InvalidArgumentError(
    'Expected HOST:PORT with a port up to 65535, such as 127.0.0.1:7470 or 127.0.0.1:0 for a free port.',
  )
}

/** Like `hostPort`, but also accepts `none`. */
export function listenAt(text: string): string {
  return text === 'none' ? text : hostPort(text)
}

/** `KEY=VALUE`, gathered over repeats; a later one wins. */
export function collectPairs(text: string, before: Readonly<Record<string, string>> = {}): Readonly<Record<string, string>> {
  const [key, value] = pairOf(text)
  return { ...before, [key]: value }
}

export function pairOf(text: string): readonly [key: string, value: string] {
  const equals = text.indexOf('=')
  // The decoders of messages and files would drop or refuse this key.
  if (text.startsWith('__proto__=')) throw new InvalidArgumentError('Expected a KEY other than __proto__.')
  if (equals > 0) return [text.slice(0, equals), text.slice(equals + 1)]
  throw new InvalidArgumentError('Expected KEY=VALUE.')
}

export function collectValues(text: string, before: readonly string[] = []): readonly string[] {
  return [...before, text]
}

/** The attribute of `spread=ATTRIBUTE`. */
export function spreadOf(text: string): string {
  const found = /^spread=(.+)$/.exec(text)
  if (found !== null) return found[1] as string
  throw new InvalidArgumentError('Expected spread=ATTRIBUTE, such as spread=node.labels.zone.')
}

/** A duration ago, or a date; `nowMs` is milliseconds since 1970. */
export function parseInstant(text: string, nowMs: number): Date | undefined {
  const agoMs = parseFlagDurationMs(text)
  if (agoMs !== undefined) return new Date(nowMs - agoMs)
  const at = /^\d{4}-\d\d-\d\d/.test(text) ? Date.parse(text) : Number.NaN
  return Number.isNaN(at) ? undefined : new Date(at)
}

/** A version that a plan has printed. After a restore from a backup, versions are far larger than counts. */
export function planVersion(text: string): number {
  if (/^\d{1,15}$/.test(text)) return Number(text)
  throw new InvalidArgumentError('Expected the whole number that the plan has printed.')
}
