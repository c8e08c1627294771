import { performLabAction } from './actions.js'
import { LabCluster } from './cluster.js'
import { actionsMax, type LabAction, type LabLink, runMaxMs, type ScriptVerb, stepMs } from './link.js'

/** `stepForward` stops after this time even if nothing happened, as when all servers are down. */
const quietMaxMs = 1000
/** Ends a run that floods the network. Nine servers that replicate 500 writes for two minutes send a third of this. */
const messagesMax = 100_000

/**
 * Plays a script, a list of timed actions, on the simulated cluster of the Raft lab (an interactive teaching page). A `LabLink`
 * is the content of a shareable URL: the cluster's settings, the script and the time to show. The Raft core cannot undo, so going
 * back replays the run from its start.
 */
export class Timeline {
  cluster: LabCluster
  readonly #start: LabLink
  #script: readonly LabAction[]
  #performed = 0

  constructor(link: LabLink) {
    this.#start = link
    this.#script = link.script
    this.cluster = new LabCluster(link)
    this.seek(link.atMs)
  }

  /** The link to this moment of this run. */
  get link(): LabLink {
    return { ...this.#start, script: this.#script, atMs: this.cluster.nowMs }
  }

  /** The actions of the script that lie in the future. */
  get upcoming(): readonly LabAction[] {
    return this.#script.slice(this.#performed)
  }

  /** Whether the run has reached its limit of time or of messages. */
  get isOver(): boolean {
    return this.cluster.nowMs >= runMaxMs || this.cluster.network.sent > messagesMax
  }

  seek(toMs: number): void {
    if (toMs < this.cluster.nowMs) {
      this.cluster = new LabCluster(this.#start)
      this.#performed = 0
    }
    this.#performDue()
    while (this.cluster.nowMs + stepMs <= toMs && !this.isOver) {
      this.cluster.step()
      this.#performDue()
    }
  }

  /** Advances to the next event. */
  stepForward(): void {
    const { eventTimes, nowMs } = this.cluster
    const count = eventTimes.length
    for (let byMs = stepMs; byMs <= quietMaxMs && eventTimes.length === count; byMs += stepMs) this.seek(nowMs + byMs)
  }

  stepBack(): void {
    this.seek(this.cluster.eventTimes.findLast((atMs) => atMs < this.cluster.nowMs) ?? 0)
  }

  /** Discards the upcoming actions. */
  fork(): void {
    this.#script = this.#script.slice(0, this.#performed)
  }

  /** Forks, then performs and records an action. Returns false if the script is full. */
  perform(verb: ScriptVerb, ...args: number[]): boolean {
    if (this.#performed >= actionsMax) return false
    this.fork()
    this.#script = [...this.#script, { atMs: this.cluster.nowMs, verb, args }]
    this.#performDue()
    return true
  }

  #performDue(): void {
    while ((this.#script[this.#performed]?.atMs ?? Infinity) <= this.cluster.nowMs)
      performLabAction(this.cluster, this.#script[this.#performed++]!)
  }
}
