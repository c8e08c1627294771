/** Keeps a stopping voter in Raft while other stopping processes finish their work, which needs a quorum. */

import type { Clock } from '../../base/clock.js'
import { pause } from '../../base/pause.js'
import type { Manager } from '../../control/manager/manager.js'
import type { LeaseRecord } from '../../model/apps/lease.js'
import { unfinishedWork } from '../../protocol/store/resources/lease/queries.js'
import type { StoreView } from '../../protocol/store/view.js'

export interface StopQuorumView {
  readonly self: string
  /** This manager removes itself from the voters, so a smaller majority is enough afterwards. */
  readonly leavesForGood: boolean
  readonly voters: readonly { readonly node: string; readonly isPresent: boolean; readonly isStopping: boolean }[]
  /** The peers and clients that have work to finish before they stop, and whether each has announced that it is stopping. */
  readonly busy: readonly { readonly node: string; readonly hasAnnounced: boolean }[]
  /** Processes that got their signal together with this one may still be sending their announcements. */
  readonly isEarly: boolean
}

export interface QuorumDeps extends Pick<StopQuorumView, 'leavesForGood'> {
  readonly manager: Pick<Manager, 'node' | 'store' | 'voters'>
  readonly clock: Clock
  /** When the peer's stop began, and when its time is over. */
  readonly beganMs: number
  readonly untilMs: number
  /** Whether another manager is linked, and has not left. */
  isPresent(node: string): boolean
}

const earlyMs = 500
/** The same for a process with a lock or with last work. A job would run again, but their writes are lost without a quorum. */
const earlyForWritesMs = 3_000
/** The time that the holder of a lock or duty has after its process's other work, and a second to end its lease. */
const releaseMs = 6_000
/** How long this manager waits for its own stop announcement to be applied to its tables. */
const recordedWithinMs = 1_000
const pollIntervalMs = 20

/** Whether this manager's exit would end a quorum that a stopping process still needs. Pure. */
export function mustStay(view: StopQuorumView): boolean {
  if (!isInQuorum(view)) return false
  const { self, leavesForGood, voters, busy, isEarly } = view
  const others = voters.filter(({ node }) => node !== self)
  const present = others.filter(({ isPresent }) => isPresent)
  // A stopping voter that is busy makes this decision later, and then knows that this manager has gone.
  const staying = present.filter(({ node, isStopping }) => !isStopping || busy.some((each) => each.node === node))
  if (staying.length * 2 > (leavesForGood ? others : voters).length) return false
  return busy.some(({ node, hasAnnounced }) => node !== self && (hasAnnounced || isEarly))
}

function isInQuorum({ self, voters }: StopQuorumView): boolean {
  const present = voters.filter(({ node, isPresent }) => node === self || isPresent)
  return present.some(({ node }) => node === self) && present.length * 2 > voters.length
}

/** Returns at once if no other process is busy. Never rejects. */
export async function keepQuorum(deps: QuorumDeps): Promise<void> {
  const { manager, clock, beganMs } = deps
  const recordedByMs = clock.now() + recordedWithinMs
  let [untilMs, releasedByMs] = [deps.untilMs, beganMs + earlyForWritesMs + releaseMs]
  for (;;) {
    const leases = leaseUsesIn(manager.store.view())
    // Last work may use all of the time, and the holders of its process get theirs afterwards.
    if (leases.some(({ lastWork }) => lastWork === 'running'))
      untilMs = deps.untilMs + Math.min(releaseMs, deps.untilMs - beganMs)
    if (leases.some(({ isFinishing }) => isFinishing)) releasedByMs = Math.max(releasedByMs, clock.now() + releaseMs)
    if (clock.now() >= untilMs) return
    // A holder that was killed during its stop must not count until its lease expires.
    const view = viewOf(deps, clock.now() < releasedByMs ? leases : leases.filter(({ lastWork }) => lastWork !== 'releasing'))
    if (!isInQuorum(view) || view.busy.every(({ node }) => node === view.self)) return
    // Two voters that stop together must not each count on the other. The log orders their stops, so the later one sees both.
    const isRecorded = manager.store.view().node(view.self)?.isStopping && !view.busy.some(({ node }) => node === view.self)
    if ((isRecorded || view.voters.length === 1 || clock.now() >= recordedByMs) && !mustStay(view)) return
    await pause(clock, Math.min(pollIntervalMs, untilMs - clock.now()))
  }
}

function viewOf({ manager, clock, beganMs, leavesForGood, isPresent }: QuorumDeps, leases: readonly LeaseUse[]): StopQuorumView {
  const view = manager.store.view()
  const mayLoseWrites = leases.some(({ node, hasWrites }) => hasWrites && node !== manager.node)
  return {
    self: manager.node,
    leavesForGood,
    voters: manager
      .voters()
      .map((node) => ({ node, isPresent: isPresent(node), isStopping: view.node(node)?.isStopping === true })),
    busy: leases.map(({ node, isFinishing, lastWork }) => ({ node, hasAnnounced: isFinishing || lastWork === 'releasing' })),
    isEarly: clock.now() < beganMs + (mayLoseWrites ? earlyForWritesMs : earlyMs),
  }
}

interface LeaseUse {
  readonly node: string
  readonly lastWork: LeaseRecord['lastWork']
  /** It holds a lock, or its process has last work. */
  readonly hasWrites: boolean
  /** Its process is stopping, and still runs a job, a cron run, last work, or work that has outlasted its abort. */
  readonly isFinishing: boolean
}

/** The leases that make a process busy: those with a running job or cron run, a lock, a singleton, or work from `onStop`. */
function leaseUsesIn(view: StoreView): readonly LeaseUse[] {
  return [...view.leases.all()].flatMap(({ id, node, stopping = [], lastWork }) => {
    const work = unfinishedWork(view, id)
    const claims = [...view.leases.claimsOfLease(id)]
    const held = claims.filter(({ kind, fence }) => kind !== 'schedule' && fence !== undefined)
    if (work.size + held.length === 0 && lastWork === undefined) return []
    const hasWrites = lastWork === 'registered' || held.some(({ kind }) => kind === 'lock')
    const isOverrun = lastWork === 'releasing' && claims.some(({ overrunMs }) => overrunMs !== undefined)
    const isFinishing = lastWork === 'running' || isOverrun || stopping.some((each) => work.has(each))
    return { node, lastWork, hasWrites, isFinishing }
  })
}
