/**
 * The simulated cluster of the Raft lab, an interactive teaching page. It steps skein's real Raft core in virtual time, checks
 * the safety properties after every input, and records annotations that explain each decision to the student.
 */
import { SkeinBug } from '../../base/assert.js'
import { type Random, seededRandom } from '../../base/random.js'
import { isRaftError, type Message, RaftError, type RawNode } from '../../raft/core/index.js'
import { LabClient } from './client.js'
import { type ExplanationFlags, explainDecision } from './explain.js'
import { type LabSettings, stepMs } from './link.js'
import { type InFlightMessage, LabNetwork } from './network.js'
import { SafetyChecker, type SafetyProperty } from './safety.js'
import { commonLength, isWrite, LabServer, type ServerView } from './server.js'

export interface Annotation extends ExplanationFlags {
  readonly atMs: number
  readonly text: string
  /** The section of the Raft paper or thesis, such as `§5.2`. The user's actions have none. */
  readonly section: string | undefined
}

export interface Violation {
  readonly atMs: number
  readonly property: SafetyProperty
  readonly how: string
  /** The latest decision before the violation that Raft forbids. */
  readonly cause: string | undefined
}

/** Servers, network and clock of one run. The same settings and actions always give the same run. */
export class LabCluster {
  readonly servers = new Map<number, LabServer>()
  readonly network = new LabNetwork()
  readonly safety = new SafetyChecker()
  readonly client = new LabClient(this.safety)
  readonly violations: Violation[] = []
  /** The servers that have deleted a client's write from their log. */
  readonly deleters = new Set<number>()
  readonly annotations: Annotation[] = []
  /** The times at which a message arrived or an annotation was made, ascending. Stepping stops at these times. */
  readonly eventTimes = [0]
  readonly random: Random
  readonly settings: LabSettings
  nowMs = 0
  /** While true, a server campaigns only when it is told to. */
  areTimersHeld = false
  #lastId = 0

  constructor(settings: LabSettings) {
    this.settings = settings
    this.random = seededRandom(settings.seed)
    while (this.servers.size < settings.servers) this.addServer()
  }

  /** The running leader with the highest term. */
  get leader(): LabServer | undefined {
    return this.leaders[0]
  }

  /** Every running server that believes that it leads, the newest term first. */
  get leaders(): LabServer[] {
    const leaders = [...this.servers.values()].filter(({ power, node }) => power === 'up' && node.raft.state === 'StateLeader')
    return leaders.sort((a, b) => b.node.raft.term - a.node.raft.term)
  }

  addServer(): number {
    const id = ++this.#lastId
    this.servers.set(id, new LabServer(id, this.settings, this.random))
    return id
  }

  step(): void {
    this.nowMs += stepMs
    for (const server of this.servers.values()) if (server.power === 'up') this.#stepServer(server)
    for (const flight of this.network.flights.values()) if (flight.dueMs <= this.nowMs) this.#arrive(flight)
  }

  /** Gives a server's core one input. Then carries out, checks and explains what the core decided. Returns false if the core refused. */
  drive(server: LabServer, input: (node: RawNode) => void, received?: Message): boolean {
    if (server.power === 'crashed') return false
    const was = server.view()
    try {
      input(server.node)
      const reply = server.node.raft.messagesAfterAppend[0]
      for (const message of server.drain(this.nowMs)) this.network.send(message, this.nowMs)
      const now = server.view()
      this.safety.observe(was, now)
      for (const explanation of explainDecision({ was, now, received, reply, off: this.settings.off }))
        this.annotate(...explanation)
      for (const explanation of this.client.observe(was, now, server.confirmedReads.splice(0))) this.annotate(...explanation)
      this.#recordViolations()
      if (now.log !== was.log && was.log.slice(commonLength(was.log, now.log)).some(isWrite)) this.deleters.add(now.id)
      if (now.conf !== was.conf) this.#retireRemoved(now)
      return true
    } catch (error) {
      this.#handleRejection(server, error)
      return false
    }
  }

  /** Takes a message off the network. The sender of a snapshot must learn that the transfer has ended, or it would wait forever. */
  endFlight({ id, message }: InFlightMessage, outcome: 'delivered' | 'lost'): void {
    this.network.flights.delete(id)
    if (message.type === 'MsgSnap') this.servers.get(message.from)?.node.reportSnapshot(message.to, outcome === 'delivered')
  }

  annotate(text: string, section?: string, marks?: ExplanationFlags): void {
    this.annotations.push({ atMs: this.nowMs, text, section, isKey: section === undefined, ...marks })
    this.#markEvent()
  }

  #stepServer(server: LabServer): void {
    for (const message of server.finishWrites(this.nowMs)) {
      if (message.to === server.id) this.drive(server, (node) => node.step(message), message)
      else this.network.send(message, this.nowMs)
    }
    for (const message of server.inbox.splice(0)) this.drive(server, (node) => node.step(message), message)
    if (this.areTimersHeld) server.node.setRandomizedElectionTimeout(Infinity)
    this.drive(server, (node) => node.tick())
  }

  #arrive(flight: InFlightMessage): void {
    const { message } = flight
    const server = this.servers.get(message.to)
    this.#markEvent()
    if (server === undefined || server.power === 'crashed' || this.network.isBlocked(message.from, message.to)) {
      this.endFlight(flight, 'lost')
      return
    }
    this.endFlight(flight, 'delivered')
    if (server.power === 'paused') server.inbox.push(message)
    else this.drive(server, (node) => node.step(message), message)
  }

  /**
   * Records each newly violated safety property with its likely cause: an annotation whose `breach` names a disabled rule of
   * Raft, or an erased disk.
   */
  #recordViolations(): void {
    if (this.violations.length === this.safety.broken.size) return
    for (const [property, how] of [...this.safety.broken].slice(this.violations.length)) {
      // A read changes no state, so an unconfirmed read can break only the property of reads.
      const isCause = ({ breach }: Annotation) =>
        breach !== undefined && (breach !== 'quorum-read' || property === 'Linearizable Reads')
      const latest = this.annotations.findLast(isCause)
      // Once a breach of a rule has broken one property, the next property breaks for the same cause.
      const earlier = this.annotations.find(
        ({ breach, text }) => breach === latest?.breach && this.violations.some(({ cause }) => cause === text),
      )
      this.violations.push({ atMs: this.nowMs, property, how, cause: (earlier ?? latest)?.text })
      this.#markEvent()
    }
  }

  #retireRemoved({ applied }: ServerView): void {
    for (const id of this.servers.keys()) {
      if (!applied.some(({ removes }) => removes === id)) continue
      // Leaders of diverging histories could otherwise remove each other's last servers.
      if (this.servers.size === 1) return
      this.servers.delete(id)
      this.client.abandon(id)
      this.annotate(`The removal of S${id} is committed, so S${id} is switched off.`, 'thesis §4.1')
    }
  }

  #handleRejection(server: LabServer, error: unknown): void {
    if (isRaftError(error, 'ERR_STEP_PEER_NOT_FOUND'))
      this.annotate(`S${server.id} ignores a reply from a non-member.`, 'thesis §4.1')
    else if (isRaftError(error, 'ERR_PROPOSAL_DROPPED'))
      this.annotate(`S${server.id} refuses the request (${error.reason}).`, 'thesis §6.2')
    else if (error instanceof SkeinBug || error instanceof RaftError) {
      // An erased disk or a rule that is off breaks Raft's assumptions. A real peer stops in the same way when it notices.
      server.crash()
      this.client.abandon(server.id)
      this.annotate(`S${server.id} stops itself, because a check of the core failed: ${error.message}.`, 'thesis §3.8', {
        isKey: true,
        departure: 'stopping',
      })
    } else throw error
  }

  #markEvent(): void {
    if (this.eventTimes.at(-1) !== this.nowMs) this.eventTimes.push(this.nowMs)
  }
}
