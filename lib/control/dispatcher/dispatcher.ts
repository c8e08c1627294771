/**
 * The leader's end of worker sessions. A session is a node's registration with the leader, over which it sends heartbeats and
 * task states, and receives its assignments. All state lives in a `DispatcherTerm`, which is discarded when leadership ends.
 */

import { noGaps, type ObservationGaps } from '../../model/tasks/reports.js'
import type { CatalogService } from '../../model/traffic/catalog.js'
import type { Evidence } from '../../overlay/transport/transport.js'
import type {
  Assignments,
  BeatResponse,
  ObservationReport,
  SessionApi,
  SessionHello,
  SessionOpened,
  TaskReport,
} from '../../protocol/contract/peers/session.js'
import { type DispatcherDeps, DispatcherTerm, notLeading } from './term.js'

export class Dispatcher implements SessionApi {
  readonly #deps: DispatcherDeps
  #term: DispatcherTerm | undefined

  /** Does nothing until `start`. */
  constructor(deps: DispatcherDeps) {
    this.#deps = deps
  }

  /** Starts a term. Nodes must register with this leader, or they are eventually marked down. */
  start(): void {
    if (this.#term !== undefined) return
    this.#term = new DispatcherTerm(this.#deps)
    this.#term.begin()
  }

  /** Closes sessions, streams and timers. Resolves when the dispatcher has no proposal in flight. Idempotent. */
  async stop(): Promise<void> {
    const term = this.#term
    this.#term = undefined
    await term?.end()
  }

  async open(node: string, hello: SessionHello): Promise<SessionOpened> {
    return await this.#leading().open(node, hello)
  }

  async beat(node: string, session: string, agoMs?: number, observation?: ObservationReport): Promise<BeatResponse> {
    return this.#leading().beat(node, session, agoMs, observation)
  }

  /** Errors are thrown when the first item is requested. */
  async *assignments(node: string, session: string, signal: AbortSignal): AsyncGenerator<Assignments, void, void> {
    yield* this.#leading().assignments(node, session, signal)
  }

  async report(node: string, session: string, reports: readonly TaskReport[]): Promise<{ readonly forget: readonly string[] }> {
    return await this.#leading().report(node, session, reports)
  }

  async leave(node: string, session: string, tasks?: 'keep'): Promise<void> {
    await this.#leading().leave(node, session, tasks)
  }

  /** Milliseconds for which no leader can have answered the node; 0 while this manager does not lead. */
  silentMs(node: string): number {
    return this.#term?.silentMs(node) ?? 0
  }

  /** True until the node has registered with this leader and reported its tasks. */
  isUnreported(node: string): boolean {
    return this.#term?.isUnreported(node) ?? true
  }

  /**
   * The time, on the leader's clock, up to which every failure of the node's tasks has been stored; 0 while this manager does not
   * lead.
   */
  reportedUntilMs(node: string): number {
    return this.#term?.watermarks.untilMs(node) ?? 0
  }

  /** Up to this time, a new leader assumes that the nodes have reported their tasks' failures, instead of waiting for reports. */
  get assumedUntilMs(): number {
    return this.#term?.watermarks.assumedUntilMs ?? 0
  }

  /** The tasks that the node cannot observe, or recently could not. */
  gapsOn(node: string): ObservationGaps {
    return this.#term?.watermarks.gapsOn(node) ?? noGaps
  }

  /** The routing entry that the nodes' proxies receive for a service, by id. */
  catalogEntry(service: string): CatalogService | undefined {
    return this.#leading().catalogEntry(service)
  }

  /** Times the node's heartbeats so that `reportedUntilMs` passes `atMs` as soon as it can. */
  requestReport(node: string, atMs: number): void {
    this.#term?.watermarks.request(node, atMs)
  }

  /** Reports that a link to the node ended or could not be opened. The node may then be marked down sooner. */
  linkDown(node: string, evidence: Evidence): void {
    this.#term?.linkDown(node, evidence)
  }

  /** Reports that the node has connected, which shows that its process is alive. */
  linkUp(node: string): void {
    this.#term?.linkUp(node)
  }

  #leading(): DispatcherTerm {
    if (this.#term === undefined) throw notLeading()
    return this.#term
  }
}
