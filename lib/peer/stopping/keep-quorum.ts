/** Keeps a stopping voter in Raft while other stopping processes finish their work, which needs a quorum. */

import type { Clock } from '../../base/clock.js'
import { pause } from '../../base/pause.js'
import type { Manager } from '../../control/manager/index.js'
import { supports } from '../../model/capabilities.js'
import { hasHandBack, holdsLockOrDuty, unfinishedWork } from '../../protocol/store/resources/lease/queries.js'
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
  readonly manager: Pick<Manager, 'node' | 'store' | 'vote' | 'voters'>
  readonly clock: Clock
  /** When the peer's stop began, and when its time is over. */
  readonly beganMs: number
  readonly untilMs: number
  /** Whether another manager is linked, and has not left. */
  isPresent(node: string): boolean
}

const earlyMs = 500
/** The same for a process that has registered last work. A job would run again, but that work is lost without a quorum. */
const earlyForLastWorkMs = 3_000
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
  const { manager, clock, untilMs } = deps
  // Processes can announce a stop only once all managers run a release that supports it.
  if (!hasHandBack(manager.store.view())) return
  const recordedByMs = clock.now() + recordedWithinMs
  while (clock.now() < untilMs) {
    const view = viewOf(deps)
    if (!isInQuorum(view) || view.busy.every(({ node }) => node === view.self)) return
    manager.vote.announceStop()
    // Two voters that stop together must not each count on the other. The log orders their stops, so the later one sees both.
    const isRecorded = manager.store.view().node(view.self)?.isStopping && !view.busy.some(({ node }) => node === view.self)
    if ((isRecorded || clock.now() >= recordedByMs) && !mustStay(view)) return
    await pause(clock, Math.min(pollIntervalMs, untilMs - clock.now()))
  }
}

function viewOf({ manager, clock, beganMs, leavesForGood, isPresent }: QuorumDeps): StopQuorumView {
  const view = manager.store.view()
  const isExpected = [...view.leases.all()].some(({ node, lastWork }) => lastWork === 'registered' && node !== manager.node)
  return {
    self: manager.node,
    leavesForGood,
    voters: manager
      .voters()
      .map((node) => ({ node, isPresent: isPresent(node), isStopping: view.node(node)?.isStopping === true })),
    busy: busyIn(view),
    isEarly: clock.now() < beganMs + (isExpected ? earlyForLastWorkMs : earlyMs),
  }
}

/**
 * A process is busy while one of its leases has a running job or cron run, a lock or a singleton, or work from `onStop`. The lease
 * also records the announcement.
 */
function busyIn(view: StoreView): StopQuorumView['busy'] {
  const hasLastWork = supports(view.cluster, 'lastWork')
  return [...view.leases.all()].flatMap(({ id, node, stopping = [], lastWork }) => {
    const work = unfinishedWork(view, id)
    const isBusy = work.size > 0 || lastWork !== undefined || (hasLastWork && holdsLockOrDuty(view, id))
    return isBusy ? { node, hasAnnounced: lastWork === 'running' || stopping.some((each) => work.has(each)) } : []
  })
}
