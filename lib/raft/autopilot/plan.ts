/**
 * The Raft autopilot's planner, which runs on the leader. It plans the next safe membership change towards the desired number of
 * live voters, or explains why there is none. A learner is a member that receives the log without voting. Pure.
 */
import type { ConfState, RaftId } from '../core/index.js'
import type { ResolvedAutopilotOptions } from './options.js'

/** One member as the leader sees it. Times come from the leader's clock. */
export interface MemberHealth {
  /** When the member's last message arrived, or when the leader started listening for the member if that is later. */
  readonly heardAtMs: number
  /** Since when the member has stayed within `lagEntriesMax` of the commit index; undefined while it lags further. */
  readonly caughtUpSinceMs: number | undefined
}

export interface AutopilotView {
  /** The leader, whose view this is. */
  readonly self: RaftId
  readonly conf: ConfState
  /** Every member except the leader. */
  readonly members: ReadonlyMap<RaftId, MemberHealth>
}

/** One change of a member's vote or membership, with its reason. */
export interface AutopilotStep {
  /** `remove` drops a dead voter that has been replaced. `demote` turns a surplus live voter into a learner. */
  readonly act: 'promote' | 'demote' | 'remove'
  /** The member that changes. */
  readonly id: RaftId
  /** The reason, for a person to read. */
  readonly why: string
}

/** A deviation from the desired state, and the reason why the autopilot cannot correct it yet. */
export interface Waiting {
  /** Undefined if the reason concerns the whole group. */
  readonly id: RaftId | undefined
  /** The reason, for a person to read. */
  readonly why: string
}

/** The next change of membership, if any, and what has to wait. */
export interface AutopilotPlan {
  /** The next change of members, if one is due. */
  readonly step: AutopilotStep | undefined
  /** What cannot be corrected yet. */
  readonly waiting: readonly Waiting[]
}

/**
 * Plans one single-member change. With too few live voters, promotes a stable learner. With too many voters, removes a dead
 * voter, or demotes a live one if all are healthy. A dead voter stays until it is replaced: it may return, and shrinking from
 * three voters to two tolerates no more failures.
 *
 * Every step leaves the healthy voters with a majority. Their margin shrinks only when all voters are healthy. The plan never
 * adds members, so a removed id cannot return.
 */
export function planAutopilot(view: AutopilotView, nowMs: number, options: ResolvedAutopilotOptions): AutopilotPlan {
  const { conf } = view
  // A joint configuration: the old and the new voters still decide together.
  if (conf.votersOutgoing.length > 0 || conf.learnersNext.length > 0) {
    return { step: undefined, waiting: [{ id: undefined, why: 'a change of members is under way' }] }
  }
  const desired = desiredStep(view, nowMs, options)
  const waiting = [...waits(view, nowMs, options, desired)]
  if (desired === undefined || isSafe(view, nowMs, options, desired)) return { step: desired, waiting }
  const why = `${desired.act} is not safe now: too few of the voters that would be left are healthy`
  return { step: undefined, waiting: [...waiting, { id: desired.id, why }] }
}

function desiredStep(view: AutopilotView, nowMs: number, options: ResolvedAutopilotOptions): AutopilotStep | undefined {
  const { voters, learners } = view.conf
  const dead = voters.filter((id) => isDead(view, nowMs, options, id)).sort(bySilence(view))
  const [longestDead] = dead
  if (voters.length > options.voters && longestDead !== undefined) {
    return {
      act: 'remove',
      id: longestDead,
      why: `${describeSilence(silentMs(view, nowMs, longestDead))}, and there are enough voters`,
    }
  }
  if (voters.length - dead.length < options.voters) {
    const [ready] = learners.filter((id) => isReady(view, nowMs, options, id)).sort(byStability(view))
    if (ready === undefined) return undefined
    const reason = longestDead === undefined ? 'there are too few voters' : `voter ${longestDead} is dead`
    return { act: 'promote', id: ready, why: `it has caught up and is stable, and ${reason}` }
  }
  const areAllHealthy = voters.every((id) => isHealthy(view, nowMs, options, id))
  if (voters.length <= options.voters || !areAllHealthy) return undefined
  const surplus = voters
    .filter((id) => id !== view.self)
    .sort(byStability(view))
    .at(-1)
  return surplus === undefined ? undefined : { act: 'demote', id: surplus, why: `${options.voters} voters are enough` }
}

/** Whether the healthy voters keep a majority after the step. Only a demotion may reduce their margin. */
function isSafe(view: AutopilotView, nowMs: number, options: ResolvedAutopilotOptions, { act, id }: AutopilotStep): boolean {
  const { voters } = view.conf
  const after = act === 'promote' ? [...voters, id] : voters.filter((voter) => voter !== id)
  const margin = (ids: readonly RaftId[]): number =>
    ids.filter((each) => isHealthy(view, nowMs, options, each)).length - (Math.floor(ids.length / 2) + 1)
  const before = margin(voters)
  return before >= 0 && margin(after) >= (act === 'demote' ? 0 : before)
}

/** Describes each deviation from the desired state and what the autopilot is waiting for. */
function* waits(
  view: AutopilotView,
  nowMs: number,
  options: ResolvedAutopilotOptions,
  desired: AutopilotStep | undefined,
): Generator<Waiting> {
  const { voters, learners } = view.conf
  const living = voters.filter((id) => !isDead(view, nowMs, options, id)).length
  for (const id of voters) {
    if (id === desired?.id || isHealthy(view, nowMs, options, id)) continue
    const silent = describeSilence(silentMs(view, nowMs, id))
    if (!isDead(view, nowMs, options, id)) yield { id, why: `${silent}; it counts as dead after ${options.deadMs} ms` }
    else yield { id, why: `${silent}: dead; it keeps its place until a stable learner takes it` }
  }
  if (living >= options.voters) return
  if (learners.length === 0) {
    yield { id: undefined, why: `${living} of ${options.voters} wanted voters live, and there is no learner to promote` }
  }
  for (const id of learners) {
    if (id !== desired?.id) yield { id, why: notReadyReason(view, nowMs, options, id) }
  }
}

function notReadyReason(view: AutopilotView, nowMs: number, options: ResolvedAutopilotOptions, id: RaftId): string {
  if (!isHealthy(view, nowMs, options, id)) return describeSilence(silentMs(view, nowMs, id))
  const since = view.members.get(id)?.caughtUpSinceMs
  if (since === undefined) return 'it is catching up'
  if (nowMs - since < options.stableMs) return `it has caught up for ${Math.round(nowMs - since)} of ${options.stableMs} ms`
  return 'it is ready, and its turn comes after the present step'
}

function isHealthy(view: AutopilotView, nowMs: number, { healthyMs }: ResolvedAutopilotOptions, id: RaftId): boolean {
  return id === view.self || silentMs(view, nowMs, id) <= healthyMs
}

function isDead(view: AutopilotView, nowMs: number, { deadMs }: ResolvedAutopilotOptions, id: RaftId): boolean {
  return id !== view.self && silentMs(view, nowMs, id) >= deadMs
}

function isReady(view: AutopilotView, nowMs: number, options: ResolvedAutopilotOptions, id: RaftId): boolean {
  const since = view.members.get(id)?.caughtUpSinceMs
  return since !== undefined && nowMs - since >= options.stableMs && isHealthy(view, nowMs, options, id)
}

function silentMs({ members }: AutopilotView, nowMs: number, id: RaftId): number {
  return nowMs - (members.get(id)?.heardAtMs ?? Number.NEGATIVE_INFINITY)
}

/** Sorts the member that has been silent longest first. */
function bySilence({ members }: AutopilotView): (a: RaftId, b: RaftId) => number {
  return (a, b) => (members.get(a)?.heardAtMs ?? 0) - (members.get(b)?.heardAtMs ?? 0) || a - b
}

/** Sorts the member that has been caught up longest first. */
function byStability({ members }: AutopilotView): (a: RaftId, b: RaftId) => number {
  const since = (id: RaftId): number => members.get(id)?.caughtUpSinceMs ?? Number.MAX_SAFE_INTEGER
  return (a, b) => since(a) - since(b) || a - b
}

function describeSilence(silentForMs: number): string {
  return `unresponsive for ${Math.round(silentForMs)} ms`
}
