/**
 * The grader's liveness tests for a student's Raft. `settle` requires progress on a healthy network. `pester` repeats a message
 * that must not delay an election. `disturb` sends a leader an old message that must not depose it. Deadlines are multiples of
 * the implementation's own election timeout, so any sensible timeouts pass.
 */
import { EventQueue } from '../sim/event-queue.js'
import type { GraderAction, GraderMessage, GraderStep, MessageName } from './actions.js'
import type { LeaderRecord } from './leaders.js'
import { isFromLeader } from './rpc.js'
import type { GraderSimulation } from './simulation.js'

const latencyMs = 5
/**
 * The most requests in flight from one server to another. Further ones are dropped, to bound the cost of a Raft that sends a
 * request after every reply.
 */
const pathCapacity = 16
/**
 * Elections that may fail before one succeeds. If the only eligible server wins one in three, a correct Raft fails once in 10^10.
 * Each command adds two timeouts, for a leader that steps back and then forward by one entry a heartbeat.
 */
const electionTimeoutsMax = 60
const stableTimeouts = 3
const pesterTimeouts = 20

/** Carries out any action. Returns false if it was not possible. */
export function performGraderAction(sim: GraderSimulation, action: GraderAction): boolean {
  if (action.kind !== 'settle' && action.kind !== 'pester' && action.kind !== 'disturb') return sim.take(action)
  let { id } = action
  const take = (step: GraderStep): boolean => sim.take({ ...step, id: ++id })
  if (action.kind === 'settle') settle(sim, action.servers, take)
  else if (action.kind === 'pester') pester(sim, action.message, take)
  else disturb(sim, action.message, take)
  return true
}

function abridged(sim: GraderSimulation, stepsMax: number, run: () => void): void {
  if (sim.story === undefined) run()
  else sim.story.abridged(stepsMax, run)
}

function settle(sim: GraderSimulation, ids: readonly number[], take: (step: GraderStep) => boolean): void {
  const names = ids.length === sim.ids.length ? 'all servers' : ids.map((id) => `S${id}`).join(', ')
  sim.story?.remark(`From here on, the network between ${names} is healthy, and their clocks run together.`)
  const faultFree = new FaultFreeRun(sim, ids, take)
  let blocker: string | undefined
  abridged(sim, 12, () => {
    blocker = faultFree.run()
  })
  if (blocker === undefined) return
  for (const id of ids) if (sim.story !== undefined && sim.stateOf(id) !== '') sim.story.remark(`S${id}: ${sim.stateOf(id)}`)
  sim.violations.end(
    'liveness',
    blocker,
    faultFree.isInLockstep ? 'All servers time out at once. Draw each timeout at random' : undefined,
  )
}

/** A healthy network, and a client that gives each new leader a command. */
class FaultFreeRun {
  readonly #sim: GraderSimulation
  readonly #ids: readonly number[]
  readonly #take: (step: GraderStep) => boolean
  /** A number is a server whose timer may be due. */
  readonly #queue = new EventQueue<GraderMessage | number | 'client'>()
  readonly #startMs = new Map<number, number>()
  readonly #armedMs = new Map<number, number>()
  readonly #inFlight = new Map<number, number>()
  readonly #firstCommand: number
  #posted: number
  #leader: LeaderRecord | undefined
  #leaders = 0
  /** When each server first asked for votes. */
  readonly #campaignedMs = new Map<number, number>()
  #ledSinceMs = 0
  #submittedMs = 0
  /** The index of the new command that all servers must apply. */
  #goal: number | undefined

  constructor(sim: GraderSimulation, ids: readonly number[], take: (step: GraderStep) => boolean) {
    this.#sim = sim
    this.#ids = ids
    this.#take = take
    this.#posted = sim.messages.length
    this.#firstCommand = sim.commands + 1
    for (const id of ids) this.#startMs.set(id, sim.instance(id).nowMs)
  }

  /** Returns what is lacking at the deadline, or undefined on success. */
  run(): string | undefined {
    const queue = this.#queue
    const { timeoutMs } = this.#sim.options
    const deadlineMs = (electionTimeoutsMax + 2 * this.#sim.commands) * timeoutMs
    for (const id of this.#ids) this.#arm(id)
    queue.after(0, 'client')
    while (queue.now < deadlineMs) {
      const event = queue.next() as GraderMessage | number | 'client'
      if (typeof event === 'number') {
        if (this.#armedMs.get(event) === queue.now) this.#armedMs.delete(event)
        this.#step(event, { kind: 'wait', server: event, isSkippable: true })
      } else if (event !== 'client') {
        if (event.replyTo === undefined) this.#count(event, -1)
        this.#step(event.to, { kind: 'deliver', message: event.name })
      } else if (this.#serveClient()) {
        for (const id of this.#ids) this.#step(id, { kind: 'wait', server: id })
        return undefined
      } else queue.after(Math.ceil(timeoutMs / 8), 'client')
    }
    return `after ${Math.round(deadlineMs / 1_000)} s of simulated time, ${this.#blocker()}`
  }

  get isInLockstep(): boolean {
    return this.#leaders === 0 && this.#campaignedMs.size === this.#ids.length && new Set(this.#campaignedMs.values()).size === 1
  }

  #step(id: number, step: GraderStep): void {
    const { messages } = this.#sim
    this.#take({ ...step, atMs: (this.#startMs.get(id) as number) + this.#queue.now })
    for (; this.#posted < messages.length; this.#posted++) {
      const message = messages[this.#posted] as GraderMessage
      if (message.rpc.kind === 'requestVote' && message.replyTo === undefined && !this.#campaignedMs.has(id))
        this.#campaignedMs.set(id, this.#queue.now)
      if (!this.#startMs.has(message.to)) continue
      if (message.replyTo !== undefined || this.#count(message, 1) <= pathCapacity) this.#queue.after(latencyMs, message)
      else this.#count(message, -1)
    }
    this.#arm(id)
  }

  /** Changes and returns the number of requests in flight from the message's sender to its receiver. */
  #count({ from, to }: GraderMessage, change: number): number {
    const count = (this.#inFlight.get(from * 8 + to) ?? 0) + change
    this.#inFlight.set(from * 8 + to, count)
    return count
  }

  #arm(id: number): void {
    const dueMs = this.#sim.instance(id).nextDueMs - (this.#startMs.get(id) as number)
    if (dueMs >= (this.#armedMs.get(id) ?? Number.POSITIVE_INFINITY)) return
    this.#armedMs.set(id, dueMs)
    this.#queue.after(dueMs - this.#queue.now, id)
  }

  /**
   * Submits a command when one is due, and returns true once the test has passed. In the election stage (the depth `terms`), that
   * needs a stable leader whose term all have reached. In later stages, all must apply a new command.
   */
  #serveClient(): boolean {
    const { checker, commits, options } = this.#sim
    const { now } = this.#queue
    const leader = checker.leaderAmong(this.#ids)
    const isNew = leader !== this.#leader
    this.#leader = leader
    if (leader === undefined) return false
    if (isNew) {
      this.#leaders++
      this.#ledSinceMs = now
    }
    if (options.depth === 'terms')
      return now - this.#ledSinceMs >= stableTimeouts * options.timeoutMs && this.#lagging().length === 0
    // A command must commit without a later one behind it.
    if (commits.latest.number >= Math.max(this.#firstCommand, this.#sim.commands)) this.#goal ??= commits.latest.index
    if (this.#goal !== undefined && this.#lagging().length === 0) return true
    // A new leader may refuse commands until it has committed a no-op.
    if (isNew || (this.#goal === undefined && now - this.#submittedMs > 4 * options.timeoutMs)) {
      this.#submittedMs = now
      this.#step(leader.id, { kind: 'submit', server: leader.id })
    }
    return false
  }

  #lagging(): number[] {
    const { checker, commits, options } = this.#sim
    if (options.depth === 'logs') return this.#ids.filter((id) => commits.lastApplied(id) < (this.#goal ?? 0))
    return this.#ids.filter(
      (id) => checker.of(id).promisedTerm !== this.#leader?.term && checker.of(id).term !== this.#leader?.term,
    )
  }

  #blocker(): string {
    const leader = this.#leader
    if (this.#leaders > 5) return `there have been ${this.#leaders} leaders`
    if (leader === undefined && this.#campaignedMs.size === 0) return 'there is no leader, and no server has sent requestVote'
    if (leader === undefined) return 'no candidate has won and sent appendEntries'
    const lagging = this.#lagging().map((id) => `S${id}`)
    const leads = `S${leader.id} leads term ${leader.term}`
    if (this.#sim.options.depth === 'terms') return `${leads}, but has no reply in that term from ${lagging.join(', ')}`
    if (this.#goal === undefined) return `${leads}, but no server has applied the latest command`
    return `${leads} and index ${this.#goal} is committed, but not applied on ${lagging.join(', ')}`
  }
}

function pester(sim: GraderSimulation, name: MessageName, take: (step: GraderStep) => boolean): void {
  const message = sim.find(name)
  if (message === undefined || message.isAccepting) return
  const { to, rpc, replyTo } = message
  if (rpc.kind !== 'requestVote' && (rpc.kind === 'other' || rpc.term >= sim.checker.of(to).term)) return
  const { timeoutMs } = sim.options
  const gapMs = Math.ceil(timeoutMs / 10)
  let isElectionDelayed = true
  abridged(sim, 3, () => {
    for (let elapsedMs = 0; isElectionDelayed && elapsedMs < pesterTimeouts * timeoutMs; elapsedMs += gapMs) {
      const before = sim.messages.length
      const isDelivered = take({ kind: 'deliver', message: name, atMs: sim.instance(to).nowMs + gapMs })
      isElectionDelayed =
        isDelivered && sim.messages.slice(before).every((sent) => sent.replyTo !== undefined && !sent.isAccepting)
    }
  })
  if (!isElectionDelayed) return
  const what = replyTo === undefined ? `${rpc.kind} that it refuses` : 'refusal'
  const text = `S${to} receives the same ${what} every ${gapMs} ms, and starts no election in ${pesterTimeouts * timeoutMs} ms`
  const advice = 'Reset the election timer only for the current leader, for a vote that you grant, and for your own election'
  // A candidate may simply never campaign again.
  const { candidateTerm, term } = sim.checker.of(to)
  sim.violations.end('election-timeout', text, candidateTerm === term ? undefined : advice)
}

function disturb(sim: GraderSimulation, name: MessageName, take: (step: GraderStep) => boolean): void {
  const message = sim.find(name)
  const leader = sim.checker.leaderAmong(sim.ids)
  if (message === undefined || leader?.id !== message.to || message.term > leader.term) return
  const { id, term } = leader
  // A leader may step down when no majority answers it (thesis §6.2), so all respond first.
  const beat = (): boolean => {
    const first = sim.messages.length
    take({ kind: 'wake', server: id })
    const heartbeats = sim.messages.slice(first).filter(({ rpc, replyTo }) => isFromLeader(rpc) && replyTo === undefined)
    for (const heartbeat of heartbeats) take({ kind: 'deliver', message: heartbeat.name })
    const replies = sim.messages.slice(first).filter(({ to, replyTo }) => to === id && replyTo !== undefined)
    for (const reply of replies) take({ kind: 'deliver', message: reply.name })
    return replies.every((reply) => reply.term === term) && new Set(replies.map(({ from }) => from)).size === sim.ids.length - 1
  }
  if (!beat() || !beat() || !take({ kind: 'deliver', message: name })) return
  const first = sim.messages.length
  take({ kind: 'wait', server: id, atMs: sim.instance(id).nowMs + sim.options.timeoutMs })
  if (sim.messages.slice(first).some(({ rpc, replyTo }) => isFromLeader(rpc) && replyTo === undefined)) return
  const text = `S${id} leads term ${term}, and stops its heartbeats after a message of term ${message.term}`
  sim.violations.end('liveness', text, 'Step down only for a newer term')
}
