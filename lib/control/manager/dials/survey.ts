/**
 * Checks regularly that nodes can connect to each other, so that a firewall or a wrong address is noticed before it costs the
 * quorum. A dial is one test connection. Every node dials the hubs, which are the Raft voters and a few standby managers. The
 * leader runs this survey, and sends its results to the other hubs.
 */
import * as v from 'valibot'
import { everyShared } from '../../../base/async/shared-intervals.js'
import type { Clock } from '../../../base/clock.js'
import { settlesWithin } from '../../../base/pause.js'
import {
  type DialReport,
  type DialResult,
  describeCut,
  evaluatePairs,
  failureTolerance,
  isFailed,
  type NodePair,
} from '../../../model/nodes/dials.js'
import type { Node } from '../../../model/nodes/node.js'
import { describeStall, wasLastStalled } from '../../../model/nodes/stalled-disk.js'
import type { LinkPool } from '../../../overlay/transport/index.js'
import type { CallHead } from '../../../protocol/contract/call.js'
import type { MethodParams, MethodResult, UnaryMethod } from '../../../protocol/contract/control.js'
import type { NodeLoad } from '../../../protocol/contract/nodes.js'
import {
  type DialRequest,
  type DialRequester,
  type DialResponse,
  dialResponseMs,
  dialResponseSchema,
} from '../../../protocol/contract/peers/dials.js'
import type { Status } from '../../../protocol/contract/status.js'
import type { Store } from '../../../protocol/store/store.js'
import { joinNonEmpty } from '../problem-context.js'
import { DialResults } from './results.js'

export interface SurveyDeps {
  readonly node: string
  readonly clock: Clock
  readonly pool: Pick<LinkPool, 'link' | 'call' | 'observe'>
  readonly requestDial: DialRequester
  forward<M extends UnaryMethod>(node: string, method: M, params: MethodParams<M>, head: CallHead): Promise<MethodResult<M>>
  readonly store: Pick<Store, 'view' | 'onChange'>
  leaderNode(): string | undefined
  /** Node ids. */
  voters(): readonly string[]
  responsive(): readonly string[]
  load(node: string): NodeLoad | undefined
}

const checkIntervalMs = 1_000
const pingMs = 1_500
/** Standby managers are hubs up to this number. Each hub costs every node a dial. */
const hubsMax = 7
/** Besides the hubs, a report tries this many nodes afresh. */
const freshMax = 32
/** The rest of a report's deadline is left for the caller's other checks. */
const shareOfDeadline = 0.6

export class DialSurvey {
  readonly #deps: SurveyDeps
  readonly #results = new DialResults()
  #hubs: readonly Node[] = []
  /** The voters for which `#results` was last updated. Undefined once a node has changed. */
  #followed: string | undefined
  #shared: readonly DialResult[] | undefined
  #undo: (() => void)[] = []

  constructor(deps: SurveyDeps) {
    this.#deps = deps
  }

  start(): void {
    const { clock, store, pool } = this.#deps
    this.#undo = [
      everyShared(clock, checkIntervalMs, () => this.#check()),
      store.onChange((changes) => {
        if (changes.length === 0 || changes.some(({ kind }) => kind === 'node')) this.#followed = undefined
      }),
      // A restart need not change the record, and the new process knows no results.
      pool.observe((event) => {
        if (event.type === 'up' && (this.#results.isHub(event.node) || this.#results.failures(event.node) > 0))
          this.#results.hurry(event.node)
      }),
    ]
  }

  stop(): void {
    for (const undo of this.#undo.splice(0)) undo()
  }

  /** The dial results, first brought up to date with the current nodes and voters. */
  get book(): DialResults {
    const voters = this.#deps.voters()
    if (this.#followed === voters.join()) return this.#results
    this.#followed = voters.join()
    const nodes = [...this.#deps.store.view().nodes()]
    const standbys = nodes.filter(({ id, role, state }) => role === 'manager' && state !== 'down' && !voters.includes(id))
    this.#hubs = [...nodes.filter(({ id }) => voters.includes(id)), ...standbys].slice(0, Math.max(hubsMax, voters.length))
    this.#results.follow(nodes, this.#hubs)
    return this.#results
  }

  /** Takes the leader's results. */
  adopt(dials: readonly DialResult[]): void {
    if (!this.#leads) this.book.adopt(dials)
  }

  /**
   * The quorum's status. `mayLose` is how many more voters may fail, given the pairs that cannot reach each other (`cut`).
   * `unknown` means that untested pairs could lower that number.
   */
  quorum(): Status['quorum'] {
    const [voters, responsive] = [this.#deps.voters(), this.#deps.responsive()]
    // Every status call comes here, so use the results as they are, without the update that `book` does.
    const { cut, unknown } = evaluatePairs(voters, this.#results.notable)
    const working = this.#working()
    const mayLose = Math.max(0, failureTolerance(voters.length, working, cut))
    const nameOf = (id: string): string => this.#deps.store.view().node(id)?.name ?? id
    const stalled = responsive.filter((id) => !working.includes(id)).map(nameOf)
    const why = joinNonEmpty(stalled.length > 0 && describeStall(stalled), cut.length > 0 && describeCut(cut, nameOf))
    return {
      voters: voters.length,
      reachable: responsive.length,
      mayLose,
      ...(why !== '' && { why }),
      ...(mayLose > 0 && failureTolerance(voters.length, working, [...cut, ...unknown]) < mayLose && { unknown: true }),
    }
  }

  /** The voters that can commit. One with a stalled disk still answers heartbeats. */
  #working(): readonly string[] {
    return this.#deps.responsive().filter((id) => !wasLastStalled(this.#deps.store.view().node(id), this.#deps.load(id)))
  }

  /** The pairs of voters that cannot reach each other, if they would break the quorum once `node` has lost its vote. */
  fatalCuts(node: string): readonly NodePair[] {
    const { voters, responsive } = this.#deps
    if (!responsive().includes(node)) return []
    const staying = this.#working().filter((id) => id !== node)
    const { cut } = evaluatePairs(staying, this.book.notable)
    return failureTolerance(voters().length - 1, staying, cut) < 0 ? cut : []
  }

  /**
   * True if this manager failed to dial the address while its node was running. A refused connection there does not show that the
   * node has died.
   */
  isClosed(address: string): boolean {
    return this.#results.notable.some((dial) => dial.address === address && dial.from === this.#deps.node && isFailed(dial))
  }

  /** Dials now and returns the results. A follower forwards this to the leader, if there is one. */
  async report(head: CallHead): Promise<DialReport> {
    const { node: self, store, clock, leaderNode, forward, responsive } = this.#deps
    const leader = leaderNode()
    if (leader !== undefined && leader !== self) return await forward(leader, 'nodes.dials', {}, head)
    const { book } = this
    const untried = new Set(book.untried())
    const rank = ({ id }: Node): number => (book.isHub(id) ? 0 : book.failures(id) > 0 ? 1 : untried.has(id) ? 2 : 3)
    const up = [...store.view().nodes()].filter(({ id, state }) => state === 'ready' || responsive().includes(id))
    const chosen = up.sort((a, b) => rank(a) - rank(b)).slice(0, this.#hubs.length + freshMax)
    const late = new Set(chosen.map(({ id }) => id))
    await settlesWithin(
      Promise.all([...late].map((id) => this.runRound(id).then(() => late.delete(id)))),
      clock,
      head.deadlineMs * shareOfDeadline,
    )
    const dials = this.book.notable.filter(({ from, fault }) => fault !== undefined || !late.has(from))
    return { answering: this.#working(), dials, untried: [...new Set([...late, ...book.untried()])] }
  }

  /** Has the node dial the hubs, and dials the node unless it is a hub. Never rejects. */
  async runRound(id: string, { skipsHubs } = { skipsHubs: false }): Promise<void> {
    const { node: self, store, clock } = this.#deps
    const node = store.view().node(id)
    const { book } = this
    if (node === undefined) return
    const end = book.beginRound(id, { skipsHubs })
    const before = book.dialOf(id)?.fault
    const hubs = this.#hubs.filter((hub) => hub.id !== id && (hub.state !== 'down' || this.#deps.pool.link(hub.id)))
    const areComplete = await Promise.all([
      this.#dialFrom(id, skipsHubs ? [] : hubs),
      book.isHub(id) || node.address === '' || this.#dialFrom(self, [node]),
    ])
    // A request without targets only tells the node its new result.
    if (book.dialOf(id)?.fault !== before) void this.#sendRequest(id, [])
    end(clock.now(), areComplete.includes(false) ? 'partial' : 'whole')
  }

  get #leads(): boolean {
    return this.#deps.leaderNode() === this.#deps.node
  }

  #check(): void {
    const { book } = this
    if (!this.#leads) {
      book.hurry()
      return
    }
    const nowMs = this.#deps.clock.now()
    for (const id of book.due(nowMs)) void this.runRound(id, { skipsHubs: book.maySkipHubs(id, nowMs) })
    if (this.#shared === book.notable) return
    this.#shared = book.notable
    for (const { id } of this.#hubs) void this.#sendRequest(id, [])
  }

  /** Resolves with whether every dial has a result. A failure counts only if the same process was there before and after it. */
  async #dialFrom(from: string, targets: readonly Node[]): Promise<boolean> {
    const processOf = (id: string): string | undefined => this.#deps.pool.link(id)?.instance
    const before = targets.map(({ id }) => processOf(id))
    const response = await this.#sendRequest(from, targets)
    const results = targets.map(async ({ id: to, address }, at) => {
      const result = response?.[at] ?? undefined
      const isKnown = result !== undefined && (!result.fault || ((await this.#isResponsive(to)) && processOf(to) === before[at]))
      if (isKnown) this.#results.record({ from, to, address, ...result })
      else this.#results.forgetSuccess(from, to)
      // The first link to a new node may have come up meanwhile.
      if (!isKnown && processOf(to) !== before[at]) this.#results.hurry(this.#results.isHub(to) ? from : to)
      return isKnown
    })
    return !(await Promise.all(results)).includes(false)
  }

  async #isResponsive(node: string): Promise<boolean> {
    const { pool } = this.#deps
    if (pool.link(node) === undefined) return (await this.#sendRequest(node, [])) !== undefined
    return await pool.call(node, 'join.managers', {}, { deadlineMs: pingMs }).then(Boolean, () => false)
  }

  /** Undefined without a response. A node that has no link to this manager is asked through the others. */
  async #sendRequest(node: string, sites: readonly Node[]): Promise<DialResponse | undefined> {
    const { node: self, pool, requestDial } = this.#deps
    if (this.#undo.length === 0) return undefined
    const request = { node, targets: sites.map(({ id, address }) => ({ id, address })), ...this.#resultsFor(node) }
    const relays = this.#hubs.filter(({ id }) => pool.link(id) !== undefined)
    const response =
      node === self || pool.link(node) !== undefined
        ? requestDial(request)
        : Promise.any(relays.map(({ id }) => pool.call(id, 'agent.dial', request, { deadlineMs: dialResponseMs })))
    return await response.then((value) => v.parse(dialResponseSchema, value)).catch(() => undefined)
  }

  #resultsFor(node: string): Pick<DialRequest, 'own' | 'dials'> {
    if (!this.#leads) return {}
    const dial = this.#results.dialOf(node)
    const isDiallable = dial?.fault === undefined
    return {
      ...(dial && { own: { isDiallable, except: isDiallable ? [] : this.#results.undiallable() } }),
      ...(this.#deps.store.view().node(node)?.role === 'manager' && { dials: [...this.#results.notable] }),
    }
  }
}
