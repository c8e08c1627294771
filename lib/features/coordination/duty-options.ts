/** Validates the arguments of locks, singletons and schedules. Every error starts with the kind and the name. */
import { inspect } from 'node:util'
import { timerMaxMs } from '../../base/clock.js'
import { SkeinError } from '../../base/errors.js'
import { leadingMarkMessage, losesLeadingMark } from '../../base/wire/leading-mark.js'
import { cronFault, defaultTimezone, nextCronMs, timezoneFault } from '../../model/apps/cron.js'
import { type ClaimKind, leaderDuty, leaseMsMax, leaseMsMin, lockSlotsMax, type Timetable } from '../../model/apps/lease.js'
import type { CronOptions, LeaseOptions, LockOptions } from '../../protocol/contract/apps/leases.js'
import { claimNameMessage, isClaimName } from '../../protocol/contract/apps/leases.js'
import type { LeaseTerms } from './lease-pool.js'

/**
 * The default duration of the lease under which a lock or singleton is held. With `mayExtend`, the leader lengthens it if the
 * cluster's elections are slow.
 */
export const defaultTerms: LeaseTerms = { ttlMs: 10_000, mayExtend: true }
/** Shorter, because a paused leader's lease starts to run out only after an election. */
export const leaderTerms: LeaseTerms = { ttlMs: 5_000, mayExtend: true }

/** Checks the name, and returns the label for messages, such as `lock invoice:42`. */
export function labelOf(kind: ClaimKind, name: unknown): string {
  if (!isClaimName(name)) throw unexpectedOptionError(kind, 'name', claimNameMessage, name)
  if (losesLeadingMark(name)) throw unexpectedOptionError(kind, 'name', leadingMarkMessage, name)
  if (name === leaderDuty) throw invalidOptionError(kind, 'name', `${leaderDuty} is reserved for onLeader; choose another name`)
  return `${kind} ${name}`
}

export function termsOf(label: string, o: LeaseOptions | undefined, byDefault = defaultTerms): LeaseTerms {
  const ms = o?.leaseMs
  if (ms === undefined) return byDefault
  if (typeof ms === 'number' && ms >= leaseMsMin && ms <= leaseMsMax) return { ttlMs: Math.ceil(ms), mayExtend: false }
  const least = `at least the cluster's election timeout (1000 by default, never below ${leaseMsMin})`
  throw unexpectedOptionError(label, 'leaseMs', `expected milliseconds, ${least} and at most ${leaseMsMax}`, ms)
}

/** The claim of an ordinary lock has no `slots`, so it needs no feature level. */
export function slotsOf(label: string, o: LockOptions | undefined): { readonly slots?: number } {
  const { slots = 1 } = o ?? {}
  if (Number.isInteger(slots) && slots >= 1 && slots <= lockSlotsMax) return slots === 1 ? {} : { slots }
  throw unexpectedOptionError(label, 'slots', `expected a whole number from 1 to ${lockSlotsMax}`, slots)
}

export function timetableOf(label: string, expression: string, o: CronOptions | undefined, nowMs: number): Timetable {
  const { timezone = defaultTimezone, missed = 'skip' } = o ?? {}
  checkText(label, 'expression', expression, cronFault)
  checkText(label, 'timezone', timezone, timezoneFault)
  if (missed !== 'skip' && missed !== 'run-once')
    throw unexpectedOptionError(label, 'missed', "expected 'skip' or 'run-once'", missed)
  if (nextCronMs(expression, timezone, nowMs) === undefined) throw neverFires(label, 'expression', expression)
  return { expression, timezone, missed }
}

/** For a queue's schedule. @throws {SkeinError} ERR_SKEIN_INVALID_OPTION */
export function checkCron(label: string, { cron, timezone }: { readonly cron: unknown; readonly timezone: unknown }): void {
  checkText(label, 'cron', cron, cronFault)
  checkText(label, 'timezone', timezone, timezoneFault)
}

export function neverFires(label: string, option: string, expression: string): SkeinError {
  return invalidOptionError(label, option, `"${expression}" never fires again; check its day, month and year`)
}

export function timeLimitOf(label: string, o: CronOptions | undefined): number | undefined {
  const ms = o?.timeoutMs
  if (ms === undefined || ms === Number.POSITIVE_INFINITY) return undefined
  if (typeof ms === 'number' && ms >= 1 && ms <= timerMaxMs) return ms
  throw unexpectedOptionError(label, 'timeoutMs', `expected milliseconds from 1 to ${timerMaxMs}`, ms)
}

export function unexpectedOptionError(label: string, option: string, expected: string, got: unknown): SkeinError {
  return invalidOptionError(
    label,
    option,
    `${expected}, got ${inspect(got, { maxStringLength: 60, maxArrayLength: 3, depth: 0 })}`,
  )
}

function checkText(label: string, option: string, text: unknown, faultOf: (text: string) => string | undefined): void {
  if (typeof text !== 'string') throw unexpectedOptionError(label, option, 'expected text', text)
  const fault = faultOf(text)
  if (fault !== undefined) throw invalidOptionError(label, option, fault)
}

export function invalidOptionError(label: string, option: string, message: string): SkeinError {
  return new SkeinError('ERR_SKEIN_INVALID_OPTION', `${label}: ${option}: ${message}`, { option })
}
