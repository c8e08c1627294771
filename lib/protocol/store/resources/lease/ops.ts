/**
 * The Raft log operations behind locks and duties (singletons, cron schedules and leader work). A process holds a lease, which it
 * keeps renewing, and makes claims on names under it, each identified by a ticket. Claims on one name queue up, and a granted
 * claim has a fencing token (`fence`). The command that frees a name also grants it to the next claim. Every manager applies
 * these operations deterministically.
 */

import { SkeinError } from '../../../../base/errors.js'
import { boolean, natural, number, object, oneOf, optional, string } from '../../../../base/wire/decode.js'
import {
  claimKinds,
  keyIn,
  type LeaseClaim,
  type LeaseRecord,
  lastWorkStates,
  leaseId,
  nameKey,
  ticketKey,
} from '../../../../model/apps/lease.js'
import { levelFor, supports } from '../../../../model/capabilities.js'
import { inNamespace } from '../../../../model/tenants/namespace.js'
import type { StoreDraft } from '../../draft.js'
import { fenceOf, raisedFenceBase } from '../../fences.js'
import type { OpsOf } from '../../operation.js'
import { keyRow } from '../kv/rows.js'
import { checkTenantCapacity } from '../namespace/capacity.js'
import { operationInNamespace } from '../namespace/operation.js'
import { expiryOf, freeJobsOf, type JobLeaseExpiry, shortenReservation } from '../queue/lost-jobs.js'
import { unfinishedWork } from './queries.js'
import { closeSchedules, recordGrant, recordRelease, reserveDuty, type runOps } from './run-ops.js'

/** Limits for `default`. The leader keeps a timer for each lease, and one response lists all claims. */
export const rowsMax = { lease: 20_000, claim: 20_000 }

const kind = oneOf(...claimKinds)
const timetable = object({ expression: string, timezone: string, missed: oneOf('skip', 'run-once') })

/** `wallMs` is the leader's wall clock. A command's own time can run ahead of it (see `protocol/store/leader-time`). */
export const leaseOps = {
  /**
   * Also ends the leases of the node's earlier processes, which have a lower `epoch`. The new lease's id is
   * `leaseId(nonce, version)`.
   */
  'lease.open': operationInNamespace(
    { fields: { wallMs: number, nonce: string, node: string, epoch: natural, address: string, ttlMs: natural } },
    (draft, { nonce, node, epoch, address, ttlMs, wallMs, namespace }) => {
      // The directory's lock allows one process per node, so the earlier process is gone.
      for (const old of draft.tables.leases.ofNodeBefore(node, epoch)) endLease(draft, old, wallMs)
      rejectWhenFull(draft, namespace, 'lease', `node ${node}`, 'use fewer different values of leaseMs')
      const id = leaseId(nonce, draft.version)
      const { fenceBase = 0 } = draft.tables.counters
      draft.write({ kind: 'lease', key: id, record: { id, node, epoch, address, ttlMs, fenceBase, ...inNamespace(namespace) } })
    },
  ),
  /**
   * `reserveMs` is set if the lease has expired. It is how long the lease's queue jobs wait for late reports from the holder, and
   * may be 0.
   */
  'lease.end': operationInNamespace(
    { fields: { wallMs: number, lease: string, reserveMs: optional(natural) } },
    (draft, { lease: id, reserveMs, wallMs, namespace }) => {
      const lease = draft.tables.leases.lease(id)
      if (lease === undefined && reserveMs) shortenReservation(draft, id, reserveMs)
      if (lease !== undefined && lease.namespace === namespace) endLease(draft, lease, wallMs, expiryOf(lease, reserveMs))
    },
  ),
  /**
   * Records that the holder is finishing `work`, a queue worker's id or a schedule's ticket, before it stops. Also drops earlier
   * announcements whose work has ended.
   */
  'lease.stopping': operationInNamespace({ fields: { lease: string, work: string } }, (draft, op) => {
    const lease = leaseOf(draft, op.lease, op.namespace)
    const running = unfinishedWork(draft.tables, lease.id)
    const stopping = [...new Set([...(lease.stopping ?? []), op.work])].filter((work) => running.has(work))
    draft.write({ kind: 'lease', key: lease.id, record: { ...lease, stopping } })
  }),
  /** A delayed request never undoes a later state. */
  'lease.lastWork': operationInNamespace({ fields: { lease: string, state: oneOf(...lastWorkStates) } }, (draft, op) => {
    const lease = leaseOf(draft, op.lease, op.namespace)
    const isLater = lastWorkStates.indexOf(op.state) >= lastWorkStates.indexOf(lease.lastWork ?? op.state)
    if (isLater) draft.write({ kind: 'lease', key: lease.id, record: { ...lease, lastWork: op.state } })
  }),
  /** Records the task in which the holder runs. Ignores a task of another cluster or namespace. */
  'lease.task': operationInNamespace({ fields: { lease: string, task: string } }, (draft, op) => {
    const lease = leaseOf(draft, op.lease, op.namespace)
    const service = draft.tables.service(op.task.split('.')[0] ?? '')
    if (service !== undefined && service.namespace === lease.namespace)
      draft.write({ kind: 'lease', key: lease.id, record: { ...lease, task: op.task } })
  }),
  /** With `ifFree`, a claim that would have to wait is refused. */
  'claim.ask': operationInNamespace(
    {
      fields: {
        wallMs: number,
        ticket: string,
        lease: string,
        name: string,
        kind,
        ifFree: boolean,
        timetable: optional(timetable),
        slots: optional(natural),
      },
    },
    (draft, { ticket, lease, name, kind, timetable, slots, ifFree, wallMs, namespace }) => {
      const { leases } = draft.tables
      const { node } = leaseOf(draft, lease, namespace)
      if (leases.claim(keyIn(namespace, ticket)) !== undefined) return
      const [holder] = leases.queue(keyIn(namespace, name))
      if (holder !== undefined && holder.kind !== kind) {
        const message = `${kind} ${name}: a ${holder.kind} has this name; give one of them another name`
        throw new SkeinError('ERR_SKEIN_ALREADY_EXISTS', message, { kind: holder.kind, name })
      }
      if (holder !== undefined && holder.slots !== slots) {
        const message = `${kind} ${name}: this call has slots: ${slots ?? 1}, but its holders have slots: ${holder.slots ?? 1}; pass the same number everywhere, or use another name`
        throw new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option: 'slots', got: slots ?? 1 })
      }
      if (holder !== undefined && ifFree && frontOf(leases.queue(keyIn(namespace, name)), slots).length === (slots ?? 1)) {
        const others = slots === undefined ? '' : ` and ${slots - 1} more`
        const message = `${kind} ${name}: held by ${draft.tables.node(holder.node)?.name ?? holder.node}${others}; raise waitMs to wait for it`
        throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'held', reason: 'held' })
      }
      rejectWhenFull(draft, namespace, 'claim', `${kind} ${name}`, 'release locks that are no longer needed')
      const claim = {
        ticket,
        lease,
        name,
        kind,
        node,
        version: draft.version,
        sinceMs: wallMs,
        ...inNamespace(namespace),
        ...(timetable && { timetable }),
        ...(slots !== undefined && { slots }),
      }
      // A free lock is the common case. Writing it as granted gives the same row as `grantNext`, at half the cost.
      if (kind === 'lock' && holder === undefined && slots === undefined)
        return draft.write({ kind: 'claim', key: ticketKey(claim), record: Object.assign(claim, { fence: fenceOf(draft) }) })
      // A duty, unlike a lock, needs a record for the history of its runs.
      if (kind !== 'lock') reserveDuty(draft, claim)
      draft.write({ kind: 'claim', key: ticketKey(claim), record: claim })
      grantNext(draft, nameKey(claim), wallMs)
    },
    ({ name, slots }) => (slots === undefined ? undefined : { what: `slots of lock ${name}`, level: levelFor('lockSlots') }),
  ),
  /** Dropping a missing claim succeeds. */
  'claim.drop': operationInNamespace({ fields: { wallMs: number, ticket: string } }, (draft, { wallMs, ...op }) => {
    const claim = draft.tables.leases.claim(ticketKey(op))
    if (claim !== undefined) dropClaim(draft, claim, claim.kind === 'schedule' ? 'interrupted' : 'stopped', wallMs)
  }),
  /** Records that the holder has aborted its work, and keeps the claim because the work still runs. */
  'claim.overrun': operationInNamespace(
    { level: levelFor('overrunClaims'), fields: { wallMs: number, ticket: string } },
    (draft, { wallMs, ...op }) => {
      const claim = draft.tables.leases.claim(ticketKey(op))
      if (claim?.fence !== undefined)
        draft.write({ kind: 'claim', key: ticketKey(claim), record: { overrunMs: wallMs, ...claim } })
    },
  ),
  /** Takes a name from overrun work. Any other holder still trusts its signal, so it keeps the name. */
  'claim.release': operationInNamespace(
    { level: levelFor('overrunClaims'), fields: { wallMs: number, name: string } },
    (draft, { wallMs, ...op }) => {
      const claims = [...draft.tables.leases.queue(nameKey(op))]
      if (claims.length === 0)
        throw new SkeinError('ERR_SKEIN_NOT_FOUND', `no process holds ${op.name}; see skein duty ls`, {
          kind: 'duty',
          ref: op.name,
        })
      const overrun = claims.filter(({ overrunMs }) => overrunMs !== undefined)
      if (overrun.length === 0) {
        const message = `${op.name}: its holder has no work that ignores an abort; to free the name, stop the process that skein duty ls shows`
        throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'held', reason: 'held' })
      }
      for (const claim of overrun) dropClaim(draft, claim, 'lost', wallMs)
    },
  ),
}

function dropClaim(draft: StoreDraft, claim: LeaseClaim, how: Parameters<typeof recordRelease>[2], wallMs: number): void {
  draft.write({ kind: 'claim', key: ticketKey(claim), record: undefined })
  recordRelease(draft, claim, how, wallMs)
  grantNext(draft, nameKey(claim), wallMs)
}

/** The lease of another namespace counts as ended. @throws {SkeinError} ERR_SKEIN_SESSION_INVALID */
export function leaseOf(draft: StoreDraft, id: string, namespace: string | undefined): LeaseRecord {
  const lease = draft.tables.leases.lease(id)
  if (lease === undefined || lease.namespace !== namespace) throw leaseEnded()
  return lease
}

export function leaseEnded(): SkeinError {
  return new SkeinError('ERR_SKEIN_SESSION_INVALID', 'the lease of this process has ended; try again', { node: '' })
}

/** Deletes the lease with its ephemeral keys and claims, frees its queue jobs, and grants each name to its next claim. */
function endLease(draft: StoreDraft, ended: LeaseRecord, wallMs: number, expiry?: JobLeaseExpiry): void {
  const { id: lease, stopping } = ended
  const claims = [...draft.tables.leases.claimsOfLease(lease)]
  draft.write({ kind: 'lease', key: lease, record: undefined })
  for (const key of draft.tables.keyLifetimes.ofLease(lease)) draft.write(keyRow(key, undefined))
  freeJobsOf(draft, ended, expiry)
  for (const claim of claims) {
    draft.write({ kind: 'claim', key: ticketKey(claim), record: undefined })
    recordRelease(draft, claim, stopping?.includes(claim.ticket) ? 'interrupted' : 'lost', wallMs)
  }
  // Once for each name, because a grant visits all holders of a semaphore.
  for (const name of new Set(claims.map(nameKey))) grantNext(draft, name, wallMs)
}

/**
 * Called when recovering from a lost quorum. The lost managers may have issued fencing tokens and started cron runs that are
 * missing from the surviving log, so skip past both.
 */
export function recoverLeases(draft: StoreDraft): void {
  const { counters, cluster } = draft.tables
  if (!supports(cluster, 'leases')) return
  draft.write({
    kind: 'counters',
    key: '',
    record: { ...counters, fenceBase: raisedFenceBase(counters.fenceBase, draft.wallMs) },
  })
  closeSchedules(draft)
}

function grantNext(draft: StoreDraft, queue: string, wallMs: number): void {
  for (const claim of nextHolders(draft, queue)) {
    const granted = { ...claim, fence: fenceOf(draft), sinceMs: wallMs }
    draft.write({ kind: 'claim', key: ticketKey(claim), record: granted })
    if (claim.kind !== 'lock') recordGrant(draft, granted)
  }
}

/** The claims to grant now. A lock goes to its first waiters, and a singleton or schedule to the least loaded claimant. */
function nextHolders({ tables: { leases } }: StoreDraft, queue: string): readonly LeaseClaim[] {
  const [first] = leases.queue(queue)
  if (first === undefined) return []
  // One process may call `onLeader` several times, and all of that work runs together.
  if (first.kind === 'leader')
    return [...leases.queue(queue)].filter(({ node, fence }) => node === first.node && fence === undefined)
  if (first.slots !== undefined) return fillSlots(frontOf(leases.queue(queue), first.slots))
  if (first.fence !== undefined) return []
  if (first.kind === 'lock') return [first]
  return [[...leases.queue(queue)].reduce((best, claim) => (leases.load(claim) < leases.load(best) ? claim : best))]
}

/** The claims of a lock's queue that hold a slot, or are due to get one. */
function frontOf(queue: Iterable<LeaseClaim>, slots = 1): readonly LeaseClaim[] {
  return Iterator.from(queue).take(slots).toArray()
}

/** Gives the lowest free slots to those of the claims that still wait. */
function fillSlots(front: readonly LeaseClaim[]): readonly LeaseClaim[] {
  const taken = new Set(front.map(({ slot }) => slot))
  const free = [...front.keys()].filter((slot) => !taken.has(slot))
  return front.filter(({ fence }) => fence === undefined).map((claim, at) => ({ ...claim, slot: free[at] as number }))
}

function rejectWhenFull(
  { tables }: StoreDraft,
  namespace: string | undefined,
  kind: keyof typeof rowsMax,
  requester: string,
  hint: string,
): void {
  if (namespace !== undefined) {
    checkTenantCapacity(tables, namespace, kind === 'lease' ? 'leases' : 'locks', tables.leases.counts(kind), {
      subject: requester,
      more: 1,
    })
    return
  }
  const limit = rowsMax[kind]
  if (tables.leases.count(kind) < limit) return
  const message = `${requester}: the cluster has reached its limit of ${limit} ${kind}s; ${hint}`
  throw new SkeinError('ERR_SKEIN_TOO_LARGE', message, { what: `${kind}s`, size: limit + 1, limit })
}

type Untimed<Op> = Op extends { readonly wallMs: number } ? Omit<Op, 'wallMs'> : never

/** An operation on leases, claims or runs, before the leader has added its time. */
export type LeaseChange = Untimed<OpsOf<typeof leaseOps & typeof runOps>>
