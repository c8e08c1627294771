/**
 * The Raft log operations that record the runs of duties (singletons, cron schedules and leader work), and ensure that each
 * scheduled time starts only once. A ticket identifies a process's claim on a duty; the claim holds the duty if it has a fencing
 * token (`fence`). Every manager applies these operations deterministically.
 */

import { assert } from '../../../../base/assert.js'
import { SkeinError } from '../../../../base/errors.js'
import { natural, number, oneOf, optional, string } from '../../../../base/wire/decode.js'
import { type DutyRecord, keyIn, type LeaseClaim, nameKey, ticketKey, type WorkRun } from '../../../../model/apps/lease.js'
import { mayStart, withSpan } from '../../../../model/apps/schedule-history.js'
import { supports } from '../../../../model/capabilities.js'
import { defaultNamespace, inNamespace } from '../../../../model/tenants/namespace.js'
import type { StoreDraft } from '../../draft.js'
import { fenceOf } from '../../fences.js'
import { checkTenantCapacity, tenantsMax } from '../namespace/capacity.js'
import { operationInNamespace } from '../namespace/operation.js'
import { quotaOf, rejectOverQuota } from '../namespace/quotas.js'

/** The limit for the namespace `default`. One response lists all its duties with their runs, and must fit in a message. */
export const dutiesMax = 1_000
export const runsRetained = 20

/** `wallMs` is the leader's wall clock. */
export const runOps = {
  /**
   * Starts the run for the scheduled time `forMs`, if the claim holds the schedule and that time may still start. The duty's
   * `started` ranges record the times that were started.
   */
  'run.start': operationInNamespace(
    { fields: { wallMs: number, ticket: string, forMs: natural } },
    (draft, { ticket, forMs, wallMs, namespace }) => {
      const claim = draft.tables.leases.claim(keyIn(namespace, ticket))
      if (claim?.kind !== 'schedule' || claim.fence === undefined) return
      const duty = dutyOf(draft, claim)
      if (!mayStart(duty, forMs)) return
      const started = withSpan(duty.started, { fromMs: forMs, toMs: forMs })
      write(draft, withRun({ ...duty, started }, { ...newRun(draft, claim, wallMs), forMs }))
    },
  ),
  /** Requests a run outside the schedule. An earlier request that still waits keeps its time. */
  'run.request': operationInNamespace({ fields: { wallMs: number, name: string } }, (draft, op) => {
    const [holder] = draft.tables.leases.queue(nameKey(op))
    if (holder?.kind !== 'schedule') {
      const message = `schedule ${op.name}: no process offers a schedule with this name; see skein duty ls`
      throw new SkeinError('ERR_SKEIN_NOT_FOUND', message, { kind: 'schedule', ref: op.name })
    }
    write(draft, { requestedMs: Math.floor(op.wallMs), ...dutyOf(draft, holder) })
  }),
  /** Starts the requested run. `started` stays, so that a scheduled time in the same millisecond still runs. */
  'run.take': operationInNamespace({ fields: { wallMs: number, ticket: string } }, (draft, { wallMs, ...op }) => {
    const claim = draft.tables.leases.claim(ticketKey(op))
    if (claim?.kind !== 'schedule' || claim.fence === undefined) return
    const { requestedMs, ...duty } = dutyOf(draft, claim)
    if (requestedMs !== undefined) write(draft, withRun(duty, { ...newRun(draft, claim, wallMs), forMs: requestedMs }))
  }),
  'run.end': operationInNamespace(
    { fields: { wallMs: number, ticket: string, fence: natural, error: optional(string) } },
    (draft, { ticket, fence, error, wallMs, namespace }) => {
      const claim = draft.tables.leases.claim(keyIn(namespace, ticket))
      if (claim === undefined || claim.kind === 'lock') return
      const result: Partial<WorkRun> = error === undefined ? { outcome: 'ok' } : { outcome: 'failed', error }
      finish(draft, claim, (run) => run.fence === fence, { ...result, endedMs: wallMs })
    },
  ),
  /**
   * Records scheduled times that were skipped. Extends the newest such record if it has the same reason and no run has started
   * since.
   */
  'run.skip': operationInNamespace(
    { fields: { wallMs: number, ticket: string, fromMs: natural, toMs: natural, why: oneOf('busy', 'absent') } },
    (draft, { ticket, fromMs, toMs, why, wallMs, namespace }) => {
      const claim = draft.tables.leases.claim(keyIn(namespace, ticket))
      if (claim?.kind !== 'schedule' || claim.fence === undefined) return
      const duty = dutyOf(draft, claim)
      const [last, ...older] = duty.skips ?? []
      const continues = last?.why === why && last.fence > (duty.runs[0]?.fence ?? 0) && last.fromMs <= fromMs
      const skips = continues
        ? [{ ...last, toMs: Math.max(last.toMs, toMs) }, ...older]
        : [{ fromMs, toMs, why, node: claim.node, fence: fenceOf(draft), atMs: wallMs }, ...(duty.skips ?? [])]
      write(draft, { ...duty, skips: skips.slice(0, runsRetained) })
    },
  ),
  /** Marks a run as successful that returned after its claim had ended. */
  'run.succeed': operationInNamespace(
    { fields: { wallMs: number, name: string, ticket: string, fence: natural } },
    (draft, { name, ticket, fence, wallMs, namespace }) => {
      const duty = draft.tables.leases.duty(keyIn(namespace, name))
      if (duty?.kind !== 'schedule') return
      const isReportedRun = (run: WorkRun): boolean =>
        run.ticket === ticket && run.fence === fence && ['running', 'lost'].includes(run.outcome)
      write(draft, {
        ...duty,
        runs: duty.runs.map((run) => (isReportedRun(run) ? { ...run, outcome: 'ok', endedMs: wallMs } : run)),
      })
    },
  ),
}

/** Creates the duty's record if it is missing. At the limit, it evicts the unclaimed duty that ran longest ago. */
export function reserveDuty(draft: StoreDraft, claim: LeaseClaim): void {
  const { leases } = draft.tables
  const { name, kind, sinceMs, namespace } = claim
  const known = leases.duty(nameKey(claim))
  if (namespace !== undefined && leases.isIdle(nameKey(claim))) reclaimCapacityIn(draft, namespace, claim)
  if (known?.kind === kind) return
  if (namespace === undefined && known === undefined && leases.count('duty') >= dutiesMax)
    reclaimCapacity(draft, `${kind} ${name}`)
  write(draft, { name, kind, sinceMs, runs: [], started: known?.started ?? [], ...inNamespace(namespace) })
}

/** The grant starts a run, except for a schedule, whose holder starts each run separately. */
export function recordGrant(draft: StoreDraft, claim: LeaseClaim): void {
  const duty = dutyOf(draft, claim)
  const { timetable, sinceMs } = claim
  if (timetable === undefined) {
    write(draft, withRun(duty, newRun(draft, claim, sinceMs)))
    return
  }
  const isSame = timetable.expression === duty.timetable?.expression && timetable.timezone === duty.timetable.timezone
  write(draft, { ...duty, timetable, sinceMs: isSame ? Math.min(duty.sinceMs, sinceMs) : sinceMs })
}

/**
 * Ends the running run of a claim that has ended. 'stopped' is an orderly handover. 'interrupted' means that a stop cut the run
 * short, and is stored as 'lost' with a flag.
 */
export function recordRelease(
  draft: StoreDraft,
  claim: LeaseClaim,
  how: 'lost' | 'interrupted' | 'stopped',
  endedMs: number,
): void {
  if (claim.kind === 'lock' || claim.fence === undefined) return
  const isInterrupted = how === 'interrupted' && supports(draft.tables.cluster, 'handBack')
  finish(draft, claim, () => true, {
    outcome: how === 'stopped' ? how : 'lost',
    endedMs,
    ...(isInterrupted && { isInterrupted }),
  })
}

/** Counts every time up to now as started. */
export function closeSchedules(draft: StoreDraft): void {
  for (const duty of draft.tables.leases.duties()) {
    if (duty.kind === 'schedule') write(draft, { ...duty, started: withSpan(duty.started, { fromMs: 0, toMs: draft.wallMs }) })
  }
}

function reclaimCapacity(draft: StoreDraft, requester: string): void {
  if (forgetIdleDuty(draft, draft.tables.leases.dutiesIn(defaultNamespace))) return
  const message = `${requester}: the cluster has reached its limit of ${dutiesMax} singletons and schedules; combine some of them`
  throw new SkeinError('ERR_SKEIN_TOO_LARGE', message, { what: 'duties', size: dutiesMax + 1, limit: dutiesMax })
}

/** Only claimed duties count towards the quota. Records of unclaimed ones may fill the rest of it, and are evicted when needed. */
function reclaimCapacityIn(draft: StoreDraft, namespace: string, claim: LeaseClaim): void {
  const { tables } = draft
  const isNew = tables.leases.duty(nameKey(claim)) === undefined
  const growth = { subject: `${claim.kind} ${claim.name}`, more: 1 }
  const records = tables.leases.counts('duty')
  if (records.of(namespace) >= (quotaOf(tables, namespace, 'duties') ?? dutiesMax)) {
    rejectOverQuota(tables, namespace, 'duties', growth)
    if (isNew) forgetIdleDuty(draft, tables.leases.dutiesIn(namespace))
  } else if (isNew && records.ofTenants >= tenantsMax.duties) {
    const ofTenants = [...tables.leases.duties()].filter((duty) => duty.namespace !== undefined)
    if (!forgetIdleDuty(draft, ofTenants)) checkTenantCapacity(tables, namespace, 'duties', records, growth)
  }
}

/** Deletes the unclaimed duty that ran longest ago. False if all are claimed. */
function forgetIdleDuty(draft: StoreDraft, duties: Iterable<DutyRecord>): boolean {
  const lastMs = ({ runs, sinceMs }: DutyRecord): number => runs[0]?.startedMs ?? sinceMs
  const oldest = [...duties].sort((a, b) => lastMs(a) - lastMs(b)).find((duty) => draft.tables.leases.isIdle(nameKey(duty)))
  if (oldest !== undefined) draft.write({ kind: 'duty', key: nameKey(oldest), record: undefined })
  return oldest !== undefined
}

function finish(draft: StoreDraft, claim: LeaseClaim, matches: (run: WorkRun) => boolean, end: Partial<WorkRun>): void {
  const duty = dutyOf(draft, claim)
  const isEnding = (run: WorkRun): boolean => run.ticket === claim.ticket && run.outcome === 'running' && matches(run)
  write(draft, { ...duty, runs: duty.runs.map((run) => (isEnding(run) ? { ...run, ...end } : run)) })
}

function newRun(draft: StoreDraft, { ticket, node }: LeaseClaim, startedMs: number): WorkRun {
  return { ticket, node, fence: fenceOf(draft), startedMs, outcome: 'running' }
}

function withRun(duty: DutyRecord, run: WorkRun): DutyRecord {
  return { ...duty, runs: [run, ...duty.runs].slice(0, runsRetained) }
}

function dutyOf(draft: StoreDraft, claim: LeaseClaim): DutyRecord {
  const duty = draft.tables.leases.duty(nameKey(claim))
  assert(duty !== undefined, 'a claimed duty has a record')
  return duty
}

function write(draft: StoreDraft, record: DutyRecord): void {
  draft.write({ kind: 'duty', key: nameKey(record), record })
}
