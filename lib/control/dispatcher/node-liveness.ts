/**
 * Decides whether each node is ready, degraded or down. The leader's evidence is session heartbeats, broken connections (links)
 * and reports from members of the SWIM failure detector. The decision is stateless: once its changes are applied a second run
 * finds none, and a new leader reaches the same result from the same evidence.
 *
 * - A node is down within a second if its link ended and its host then refused a connection.
 * - A node that two members report as failed is down after `lostAfterMs` of silence, so it survives a short partition.
 * - Silence alone makes a node degraded: it keeps its tasks but gets no new ones. After the pause tolerance the node is down.
 * - The brake: if a third of the nodes stop responding together, the leader itself may be partitioned. They are then held in
 * `degraded` for `holdMs`, so no task moves. Held nodes stay held while others return. The hold is stored in their records and
 * survives a leader change.
 *
 * Source: the zone brake of Kubernetes' node controller; Rapid (arXiv 1803.03620) for cut detection.
 */

import { earlier } from '../../base/clock.js'
import { legacyNodeText } from '../../model/legacy-text/nodes.js'
import { lateDeathMs, type Node, type NodeState } from '../../model/nodes/node.js'
import { hasNodeReason } from '../../model/nodes/node-status.js'
import type { NodeReasonCode } from '../../model/reasons/node.js'
import type { Evidence } from '../../overlay/transport/transport.js'
import { graceMs, type HeartbeatSettings, lostAfterMs, provenDeadMs } from './heartbeat.js'

/** A node's state according to SWIM membership. Times are on the local clock. */
export interface MemberLiveness {
  /** `degraded` means that the host responds but the process does not. */
  readonly state: 'alive' | 'degraded' | 'suspect' | 'failed' | 'left'
  /** The number of members that reported this state. */
  readonly accusers: number
  /** True if the node's host refused a connection. */
  readonly isRefused: boolean
  readonly sinceMs: number
  /** When a message last arrived from the member itself, on any channel. */
  readonly heardMs: number
}

/** How a link ended. */
export interface LinkEnd {
  readonly evidence: Evidence
  readonly atMs: number
  /** True once a dial was refused. Until then the network may be the cause of the broken link. */
  readonly isConfirmed: boolean
}

/** The leader's evidence about one node. Times are on the local clock. */
export interface LivenessSignals {
  /** An `expected` node is in the cluster but has not registered with this leader. */
  readonly session: 'registered' | 'expected'
  /** When the last session message arrived. For an expected node, when the leader began to wait for it. */
  readonly heardMs: number
  /** The start of the node's silence: `heardMs`, moved forward by any time that this process was stalled. */
  readonly silentFromMs: number
  /** How the node's link ended, if the node has not made contact since. */
  readonly ended: LinkEnd | undefined
  readonly member: MemberLiveness | undefined
}

export interface LivenessView {
  readonly nodes: Iterable<Pick<Node, 'id' | 'state' | 'message'>>
  liveness(node: string): LivenessSignals | undefined
  readonly settings: HeartbeatSettings
  readonly nowMs: number
  /** Silence is ignored until this time, because this process was stalled and may have unread heartbeats. */
  readonly listenUntilMs: number
}

export interface NodeDecision {
  readonly node: string
  readonly state: NodeState
  readonly message: string
}

export interface NodeDecisions {
  /** Nodes whose record must change, in the order of the view. */
  readonly changes: readonly NodeDecision[]
  /** When the result would change even without new evidence. */
  readonly wakeAtMs: number | undefined
  /** Nodes that would be down without the brake. */
  readonly held: readonly string[]
}

/** The brake needs at least this many silent nodes. A single silent node does not suggest a partition. */
const brakeNodesMin = 2
/** The brake engages when at least 1 / `brakeOneIn` of the nodes are silent. */
const brakeOneIn = 3
/** How long the brake holds after the last node fell silent. A leader that still has its quorum by then is not partitioned. */
const holdMs = 60_000
/** Time for a failure report to spread, and for a live node's refutation to come back. */
const settledMs = 200
/** A node that membership reports as alive, but that has no working session, is down after this time. */
export const sessionlessMs = 300_000

/** The decision on one node before the brake is applied. */
interface Assessment {
  readonly state: NodeState | 'same'
  /** Absent if the state stays the same. */
  readonly reason?: NodeReasonCode
  /** True if silence is the only evidence. Only such nodes count towards the brake and are held by it. */
  readonly isSilence: boolean
  readonly nextMs: number | undefined
}

export function evaluateNodes({ nodes, liveness, settings, nowMs, listenUntilMs }: LivenessView): NodeDecisions {
  const assessments: { readonly node: Pick<Node, 'id' | 'state' | 'message'>; readonly found: Assessment }[] = []
  let up = 0
  let lastSilentMs = Number.NEGATIVE_INFINITY
  let lastHeldMs = Number.NEGATIVE_INFINITY
  let silent = 0
  for (const node of nodes) {
    const signals = liveness(node.id)
    const found = signals && keepDownUntilRegistered(node, signals, assess(signals, settings, nowMs, listenUntilMs))
    const isGone = isDownAlready(node, found)
    if (!isGone) up++
    if (signals === undefined || found === undefined) continue
    assessments.push({ node, found })
    if (isGone || !found.isSilence) continue
    silent++
    const silentMs = signals.silentFromMs + graceMs(settings)
    lastSilentMs = Math.max(lastSilentMs, silentMs)
    if (hasNodeReason(node, 'possible-partition')) lastHeldMs = Math.max(lastHeldMs, silentMs)
  }
  const areTogether = silent >= brakeNodesMin && silent * brakeOneIn >= up
  // Held nodes stay held while others return. Otherwise the last few would fall below the threshold and be marked down.
  const holdUntilMs = { all: areTogether ? lastSilentMs + holdMs : Number.NEGATIVE_INFINITY, held: lastHeldMs + holdMs }
  const changes: NodeDecision[] = []
  const held: string[] = []
  let wakeAtMs: number | undefined
  for (const { node, found } of assessments) {
    let { state, reason = 'ready' } = found
    const wasHeld = hasNodeReason(node, 'possible-partition')
    const untilMs = wasHeld ? Math.max(holdUntilMs.all, holdUntilMs.held) : holdUntilMs.all
    const isHeld = found.isSilence && nowMs < untilMs
    if (isHeld) {
      if (state === 'down') held.push(node.id)
      state = 'degraded'
      reason = 'possible-partition'
      wakeAtMs = earlier(wakeAtMs, untilMs)
    }
    wakeAtMs = earlier(wakeAtMs, found.nextMs)
    // An `unknown` node is already treated as degraded, so keep that state until the node would be down.
    const isUnreported = state === 'degraded' && node.state === 'unknown' && found.state !== 'down'
    // Update the record when the reason for `degraded` changes, because operators read it.
    const isRecorded = state !== 'degraded' || hasNodeReason(node, reason)
    const isSame = state === 'same' || isUnreported || (state === node.state && isHeld === wasHeld && isRecorded)
    if (!isSame) changes.push({ node: node.id, state: state as NodeState, message: legacyNodeText[reason] })
  }
  return { changes, wakeAtMs, held }
}

/** True if the node is recorded as down without contrary evidence, or is proved dead. The brake ignores such nodes. */
function isDownAlready({ state }: Pick<Node, 'state'>, found: Assessment | undefined): boolean {
  if (found === undefined || found.state === 'same') return state === 'down'
  return found.state === 'down' && (state === 'down' || !found.isSilence)
}

/** A node that is down and has not registered again must not become degraded merely because its silence timer restarted. */
function keepDownUntilRegistered({ state }: Pick<Node, 'state'>, { session }: LivenessSignals, found: Assessment): Assessment {
  return state === 'down' && session === 'expected' && found.state === 'degraded'
    ? { ...found, state: 'same', isSilence: false }
    : found
}

/**
 * A failure or leave from before this term takes effect once the node has had the grace period to register. For an expected node,
 * `heardMs` is not a sign of life and must not override the report.
 */
function adjustForNewTerm(liveness: LivenessSignals, settings: HeartbeatSettings): LivenessSignals {
  const { session, heardMs, silentFromMs, member } = liveness
  const isGone = member?.state === 'left' || member?.state === 'failed'
  if (session !== 'expected' || !isGone || member.sinceMs >= heardMs) return liveness
  // The proof of a leader's death races with the election that the death causes. The order of the two must not matter.
  const isFreshProof =
    member.state === 'failed' &&
    member.isRefused &&
    member.heardMs <= member.sinceMs &&
    heardMs - member.sinceMs < settings.heartbeatMs / 2
  return { ...liveness, member: { ...member, sinceMs: isFreshProof ? heardMs : silentFromMs + graceMs(settings) } }
}

function assess(input: LivenessSignals, settings: HeartbeatSettings, nowMs: number, listenUntilMs: number): Assessment {
  const liveness = adjustForNewTerm(input, settings)
  const { session, heardMs, silentFromMs, member } = liveness
  const isHeardSince = (atMs: number): boolean => Math.max(heardMs, member?.heardMs ?? heardMs) > atMs
  if (member?.state === 'left' && heardMs <= member.sinceMs) {
    // A node that leaves closes its link. If the link is still open the report may be false, so wait for the next heartbeat.
    const atMs =
      session === 'registered' && liveness.ended === undefined ? silentFromMs + 1.5 * settings.heartbeatMs : member.sinceMs
    if (nowMs >= atMs) return certain('down', 'left')
    return { state: 'same', isSilence: false, nextMs: atMs }
  }
  if (nowMs < listenUntilMs) return { state: 'same', isSilence: false, nextMs: listenUntilMs }
  const deadAtMs = deathAtMs(liveness, settings, isHeardSince)
  if (deadAtMs !== undefined && nowMs >= deadAtMs) return certain('down', deathReason(input, nowMs))
  const quiet = silenceOf(liveness, settings, nowMs)
  const nextMs = earlier(deadAtMs, quiet.nextMs)
  if (member?.state === 'failed' && !isHeardSince(member.sinceMs)) {
    // Several accusers rule out a fault of the leader's own link. The brake still applies unless the host refused a dial.
    const atMs = member.isRefused ? member.sinceMs + settings.heartbeatMs : lostAtMs(liveness, member, settings)
    const isCredible = member.accusers >= 2
    if (isCredible && nowMs >= atMs) return { state: 'down', reason: 'unreachable', isSilence: !member.isRefused, nextMs }
    const state = quiet.state === 'down' ? 'down' : 'degraded'
    return { ...quiet, state, reason: 'unreachable', nextMs: earlier(isCredible ? atMs : undefined, nextMs) }
  }
  if (quiet.state === 'same' && member?.state === 'degraded' && heardMs <= member.sinceMs)
    return { state: 'degraded', reason: 'process-unresponsive', isSilence: false, nextMs }
  if (quiet.state === 'same' && session === 'registered') return { state: 'ready', reason: 'ready', isSilence: false, nextMs }
  return { ...quiet, nextMs }
}

/** When a node reported as failed has been silent long enough, since its last message on any channel or the start of the term. */
function lostAtMs({ session, silentFromMs }: LivenessSignals, member: MemberLiveness, settings: HeartbeatSettings): number {
  const silenceMaxMs = session === 'registered' ? lostAfterMs(settings) : graceMs(settings)
  return Math.max(member.sinceMs + settledMs, member.heardMs + lostAfterMs(settings), silentFromMs + silenceMaxMs)
}

/** When the node's process counts as dead, if its host refused a connection and the node has not made contact since. */
function deathAtMs(
  { session, silentFromMs, ended, member }: LivenessSignals,
  settings: HeartbeatSettings,
  isHeardSince: (atMs: number) => boolean,
): number | undefined {
  if (member?.state === 'failed' && member.isRefused && member.accusers >= 2 && !isHeardSince(member.sinceMs)) {
    // A worker behind NAT refuses all dials but still sends heartbeats, so wait for its next heartbeat.
    const isLinked = session === 'registered' && ended === undefined
    return isLinked ? Math.max(member.sinceMs, silentFromMs + 1.5 * settings.heartbeatMs) : member.sinceMs
  }
  if (ended === undefined || !ended.isConfirmed || isHeardSince(ended.atMs)) return undefined
  const waitMs = provenDeadMs(ended.evidence, settings)
  return waitMs === undefined ? undefined : ended.atMs + waitMs
}

/**
 * Returns `died-earlier` if a new leader has already waited a while for the dead node. That time counts towards the wait for the
 * node's containers.
 */
function deathReason({ session, heardMs, member }: LivenessSignals, nowMs: number): NodeReasonCode {
  const hasWaited = member?.state === 'failed' && nowMs - Math.max(member.sinceMs, heardMs) >= lateDeathMs
  return session === 'expected' && hasWaited ? 'died-earlier' : 'died'
}

/** The decision from silence alone: unchanged within the grace period, then degraded, and down after the pause tolerance. */
function silenceOf({ session, silentFromMs, member }: LivenessSignals, settings: HeartbeatSettings, nowMs: number): Assessment {
  const degradedAtMs = silentFromMs + graceMs(settings)
  const isAlive = member?.state === 'alive' && nowMs - member.heardMs < settings.pauseToleranceMs
  const downAtMs = silentFromMs + (isAlive ? sessionlessMs : Math.max(settings.pauseToleranceMs, graceMs(settings)))
  if (nowMs < degradedAtMs) return { state: 'same', isSilence: false, nextMs: degradedAtMs }
  // A silent session counts towards the brake even if membership reports the node alive. A live node without a session may only
  // be waiting to register.
  const isSilence = !isAlive || session === 'registered'
  if (nowMs >= downAtMs) return { state: 'down', reason: 'no-heartbeat', isSilence, nextMs: undefined }
  if (!isAlive) return { state: 'degraded', reason: 'no-heartbeat', isSilence, nextMs: downAtMs }
  const trustedUntilMs = (member?.heardMs ?? nowMs) + settings.pauseToleranceMs
  return { state: 'degraded', reason: 'no-session', isSilence, nextMs: Math.min(downAtMs, trustedUntilMs) }
}

function certain(state: NodeState, reason: NodeReasonCode): Assessment {
  return { state, reason, isSilence: false, nextMs: undefined }
}
