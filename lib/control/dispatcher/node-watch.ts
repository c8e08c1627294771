/**
 * The leader's node health loop. It calls `evaluateNodes` to decide which nodes are ready, degraded or down, writes the changes
 * to the store, and retries failed writes. A check runs when new evidence arrives or a timeout is due.
 */
import type { Clock } from '../../base/clock.js'
import { isBelowMinimum } from '../../model/level.js'
import type { NodeState } from '../../model/nodes/node.js'
import type { Evidence } from '../../overlay/transport/transport.js'
import type { StoreView } from '../../protocol/store/view.js'
import type { AwakeTime } from './awake-time.js'
import { type DialResult, ExitProbes } from './exit-probes.js'
import { type HeartbeatSettings, provenDeadMs } from './heartbeat.js'
import { evaluateNodes, type MemberLiveness } from './node-liveness.js'
import type { WorkerSessions } from './sessions.js'

/** The leader's view of which nodes are alive. Implemented over SWIM. */
export interface MembershipView {
  /** undefined: nothing is known of this node. */
  member(node: string): MemberLiveness | undefined
  /** The epoch of the node's running process, if one is known. */
  presentStart?(node: string): number | undefined
  /** Calls `changed` after every change. Returns a function that unsubscribes. */
  observe(changed: () => void): () => void
}

export interface NodeWatchDeps {
  readonly clock: Clock
  /** `lostMs` is the total time for which this process was stalled. It does not count as any node's silence. */
  readonly awake: Pick<AwakeTime, 'lostMs'>
  readonly sessions: WorkerSessions
  readonly membership: MembershipView | undefined
  /** Connects to an address and disconnects. Never rejects. Without this function, broken links cannot be confirmed. */
  readonly dial: ((address: string) => Promise<DialResult>) | undefined
  settings(): HeartbeatSettings
  view(): StoreView
  /** Resolves when the state is committed. */
  record(node: string, state: NodeState, message: string): Promise<void>
  /** Called when the node is down, to end its streams. */
  lost(node: string): void
}

/**
 * The minimum pause between two checks. A check costs about 1 µs per node, so large clusters pause 1 ms per `nodesPerPauseMs`.
 */
const pauseLeastMs = 20
const nodesPerPauseMs = 50

export class NodeWatch {
  readonly #deps: NodeWatchDeps
  readonly #exitProbes: ExitProbes | undefined
  /** Decisions whose proposals are in flight. */
  readonly #recording = new Map<string, NodeState>()
  /** Nodes declared down whose records do not show it yet, each with its message. */
  readonly #lost = new Map<string, string>()
  #timer: { readonly atMs: number; readonly cancel: () => void } | undefined
  #listenUntilMs = Number.NEGATIVE_INFINITY
  #unobserve: (() => void) | undefined
  #ended = false
  /** The total stall time of this process at the last check. */
  #stalledMs = 0
  #pauseMs = pauseLeastMs

  constructor(deps: NodeWatchDeps) {
    this.#deps = deps
    const { dial, clock } = deps
    this.#exitProbes =
      dial &&
      new ExitProbes({
        clock,
        dial,
        address: (node) => deps.view().node(node)?.address,
        refused: (node) => {
          deps.sessions.confirm(node)
          this.soon()
        },
      })
  }

  begin(): void {
    this.#unobserve = this.#deps.membership?.observe(() => this.soon())
    this.soon()
  }

  end(): void {
    this.#ended = true
    this.#unobserve?.()
    this.#exitProbes?.end()
    this.#timer?.cancel()
    this.#timer = undefined
  }

  /** Schedules a check because new evidence has arrived. */
  soon(): void {
    this.#arm(this.#deps.clock.now() + this.#pauseMs)
  }

  /** Records how a connection to the node ended. If that suggests a dead process, the node is dialled to confirm it. */
  linkDown(node: string, evidence: Evidence): void {
    const { sessions, clock, settings } = this.#deps
    sessions.linkDown(node, evidence, clock.now())
    const ended = sessions.liveness(node)?.ended
    const waitMs = ended && !ended.isConfirmed ? provenDeadMs(ended.evidence, settings()) : undefined
    if (waitMs !== undefined) this.#exitProbes?.confirm(node, waitMs / 2)
    this.soon()
  }

  linkUp(node: string): void {
    this.#deps.sessions.linkUp(node)
    this.#exitProbes?.drop(node)
  }

  /** Discards pending decisions on a node that has just registered. */
  registered(node: string): void {
    this.#lost.delete(node)
    this.#recording.delete(node)
    this.#exitProbes?.drop(node)
    this.soon()
  }

  /** A heartbeat from a node that is not recorded as ready triggers a check, which can mark it ready. */
  recordContact(node: string): void {
    if (this.#deps.view().node(node)?.state !== 'ready') this.soon()
  }

  #arm(atMs: number): void {
    if (this.#ended || (this.#timer !== undefined && this.#timer.atMs <= atMs)) return
    this.#timer?.cancel()
    const { clock } = this.#deps
    const cancel = clock.after(Math.max(0, atMs - clock.now()), () => this.#check(atMs))
    this.#timer = { atMs, cancel }
  }

  #check(plannedMs: number): void {
    const { clock, awake, sessions, membership, settings, view } = this.#deps
    this.#timer = undefined
    const nowMs = clock.now()
    const { lostMs } = awake
    if (lostMs > this.#stalledMs) sessions.postpone(lostMs - this.#stalledMs, nowMs)
    this.#stalledMs = lostMs
    // After a stall Node.js runs timers before it reads sockets. Wait for queued heartbeats before evaluating any node.
    if (nowMs - plannedMs > settings().heartbeatMs / 2) this.#listenUntilMs = nowMs + settings().heartbeatMs
    let nodes = 0
    const { changes, wakeAtMs } = evaluateNodes({
      nodes: view().nodes(),
      liveness: (node) => {
        nodes++
        const liveness = sessions.liveness(node)
        if (liveness === undefined) return undefined
        // List the fields explicitly. An object spread costs as much as the whole decision, and there may be thousands of nodes.
        const { session, heardMs, silentFromMs, ended } = liveness
        // A refused release still answers membership's datagrams, which would keep its unreachable tasks from being replaced.
        const isRefused = session === 'expected' && isBelowMinimum(view().node(node))
        return { session, heardMs, silentFromMs, ended, member: isRefused ? undefined : membership?.member(node) }
      },
      settings: settings(),
      nowMs,
      listenUntilMs: this.#listenUntilMs,
    })
    this.#pauseMs = Math.max(pauseLeastMs, nodes / nodesPerPauseMs)
    for (const { node, state, message } of changes) {
      if (state === 'down') {
        sessions.forget(node)
        this.#lost.set(node, message)
        this.#deps.lost(node)
      } else this.#record(node, state, message)
    }
    for (const [node, message] of this.#lost) this.#recordLoss(node, message)
    if (wakeAtMs !== undefined) this.#arm(Math.max(wakeAtMs, nowMs + this.#pauseMs))
  }

  /** Proposes `down` until it is recorded, the node is removed, or the node returns. */
  #recordLoss(node: string, message: string): void {
    const record = this.#deps.view().node(node)
    if (record === undefined || record.state === 'down' || this.#deps.sessions.liveness(node) !== undefined)
      this.#lost.delete(node)
    else this.#record(node, 'down', message)
  }

  #record(node: string, state: NodeState, message: string): void {
    if (this.#recording.get(node) === state) return
    this.#recording.set(node, state)
    const done = (): void => {
      if (this.#recording.get(node) === state) this.#recording.delete(node)
    }
    this.#deps.record(node, state, message).then(
      () => {
        done()
        this.soon()
      },
      () => {
        done()
        // The proposal failed, for example without a quorum. Check again later, and record the decision if it still holds.
        this.#arm(this.#deps.clock.now() + this.#deps.settings().heartbeatMs)
      },
    )
  }
}
