/**
 * The replicated store's tables for coordination. A lease lasts as long as its process keeps renewing it. A claim is that
 * process's request for a lock or duty. A duty's record holds the run history of a singleton, cron schedule or leader callback.
 * None is backed up, because they belong to running processes.
 */

import { number, oneOf, string } from '../../../../base/wire/decode.js'
import {
  claimKinds,
  type DutyRecord,
  type LeaseClaim,
  type LeaseRecord,
  runOutcomes,
  type ScheduledRange,
  type WorkRun,
} from '../../../../model/apps/lease.js'
import { count, fields, list, openFields, plain, text } from '../../forms.js'
import { defineResource, kindOfRow } from '../../resource.js'
import { LeaseTables, type LeaseView } from './tables.js'

const kind = oneOf(...claimKinds)
const time = plain(number)
/** One run of a duty. `ticket` identifies its claim, and `fence` is its fencing token. */
const run = openFields<WorkRun>({
  ticket: text,
  node: text,
  fence: count,
  startedMs: time,
  outcome: plain(oneOf(...runOutcomes)),
})
const span = fields<ScheduledRange>({ fromMs: time, toMs: time })

const leaseForm = openFields<LeaseRecord>({ id: text, node: text, epoch: count, address: text, ttlMs: count, fenceBase: count })
const claimForm = openFields<LeaseClaim>({
  ticket: text,
  lease: text,
  name: text,
  kind: plain(kind),
  node: text,
  version: count,
  sinceMs: time,
})
/** `started` covers every scheduled time that was ever started. */
const dutyForm = openFields<DutyRecord>({ name: text, kind: plain(kind), sinceMs: time, runs: list(run), started: list(span) })

/** `code` identifies a kind of row on disk, and `form` serialises it. */
export const leases = defineResource({
  kinds: {
    lease: kindOfRow({ code: 15, key: string, form: leaseForm, backup: 'dropped' }),
    claim: kindOfRow({ code: 16, key: string, form: claimForm, backup: 'dropped' }),
    duty: kindOfRow({ code: 17, key: string, form: dutyForm, backup: 'dropped' }),
  },
  open() {
    const all = new LeaseTables()
    return { tables: all.tables, view: { leases: all as LeaseView } }
  },
})
