/** The control verbs behind locks, singletons, leader work and schedules. */
import * as v from 'valibot'
import { type ClaimRequest, claimKinds, leaderDuty, leaseMsMax, leaseMsMin, runErrorCharsMax, type Skip } from '../model/lease.js'
import type { Duty } from './leases.js'
import { claimNameWords, type Grant, isClaimName } from './leases.js'
import type { List } from './objects.js'

export interface LeaseVerbs {
  /** Only a peer sends `epoch`. With `mayExtend`, the leader lengthens a lease that is too short instead of refusing it. */
  'leases.open': [
    {
      readonly nonce: string
      readonly node: string
      readonly epoch?: number
      readonly ttlMs: number
      readonly mayExtend: boolean
    },
    { readonly lease: string; readonly ttlMs: number; readonly wallMs: number },
  ]
  /** Writes nothing to the log. `sent` counts the grants on the holder's `lease` stream, and is null if the leader has none. */
  'leases.renew': [{ readonly lease: string }, { readonly sent: number | null; readonly wallMs: number }]
  'leases.close': [{ readonly lease: string }, null]
  /** Returns null if the claim must wait. The grant then arrives on the `lease` stream. */
  'claims.ask': [ClaimRequest & { readonly ifFree: boolean }, Grant | null]
  'claims.drop': [{ readonly ticket: string }, null]
  /** Returns the run's fence, or null if this time may not start. */
  'runs.start': [{ readonly ticket: string; readonly forMs: number }, number | null]
  /** Returns how many runs in a row have failed, on any peer. */
  'runs.end': [{ readonly ticket: string; readonly fence: number; readonly error?: string }, number]
  'runs.skip': [{ readonly ticket: string } & Pick<Skip, 'fromMs' | 'toMs' | 'why'>, null]
  /** For a scheduled run that returned after its claim had ended. */
  'runs.succeed': [{ readonly name: string; readonly ticket: string; readonly fence: number }, null]
  'duties.list': [{ readonly only?: 'lock' }, List<Duty<number>>]
}

const id = v.pipe(v.string(), v.regex(/^[\w.-]{1,64}$/))
const whole = (min: number, max: number) => v.pipe(v.number(), v.integer(), v.minValue(min), v.maxValue(max))
const count = whole(0, Number.MAX_SAFE_INTEGER)
const short = v.pipe(v.string(), v.maxLength(256))
const latestDateMs = 8.64e15

export const byLease = v.strictObject({ lease: id })

export const leaseSchemas = {
  'leases.open': v.strictObject({
    nonce: v.pipe(id, v.maxLength(32)),
    node: id,
    epoch: v.optional(count),
    ttlMs: whole(leaseMsMin, leaseMsMax),
    mayExtend: v.boolean(),
  }),
  'leases.renew': byLease,
  'leases.close': byLease,
  'claims.ask': v.pipe(
    v.strictObject({
      ticket: id,
      lease: id,
      name: v.custom(isClaimName, claimNameWords),
      kind: v.picklist(claimKinds),
      ifFree: v.boolean(),
      timetable: v.optional(v.strictObject({ expression: short, timezone: short, missed: v.picklist(['skip', 'run-once']) })),
    }),
    v.check(({ kind, name }) => (kind === 'leader') === (name === leaderDuty), `only leader work is named ${leaderDuty}`),
    v.check(({ kind, timetable }) => (kind === 'schedule') === (timetable !== undefined), 'only a schedule has a timetable'),
  ),
  'claims.drop': v.strictObject({ ticket: id }),
  'runs.start': v.strictObject({ ticket: id, forMs: whole(0, latestDateMs) }),
  'runs.end': v.strictObject({ ticket: id, fence: count, error: v.optional(v.pipe(v.string(), v.maxLength(runErrorCharsMax))) }),
  'runs.skip': v.strictObject({
    ticket: id,
    fromMs: whole(0, latestDateMs),
    toMs: whole(0, latestDateMs),
    why: v.picklist(['busy', 'absent']),
  }),
  'runs.succeed': v.strictObject({ name: v.custom(isClaimName, claimNameWords), ticket: id, fence: count }),
  'duties.list': v.strictObject({ only: v.optional(v.literal('lock')) }),
}
