/**
 * The deterministic simulation in which the grader runs a student's Raft. It gives each server a `host` object for RPCs, storage
 * and applying commands, and passes every message and applied command to the checkers. An optional `story` records the steps for
 * the failure report.
 */
import { randomStreamFor } from '../sim/sim-plan.js'
import type { CrashPoint, GraderAction, GraderMessage, GraderStep, MessageName } from './actions.js'
import { CommitChecker } from './commits.js'
import { runningNow, setRunning } from './globals.js'
import { graderLimits } from './limits.js'
import { ProtocolChecker } from './protocol-checker.js'
import { type RaftBehavior, ReactionChecker } from './reactions.js'
import { commandOf, isAccepting, isFields, isIndex, readRequest, snapshotOf } from './rpc.js'
import { ServerInstance } from './server-instance.js'
import { withEntriesOf } from './short-requests.js'
import { clip, formatStudentValue, showError, showState } from './show.js'
import { watchSpelling } from './spelling.js'
import type { StoryWriter } from './story.js'
import { activityOf, type StudentActivity, type StudentRaft } from './student-raft.js'
import { RunViolations, runEnded } from './violations.js'

export interface SimulationOptions extends RaftBehavior {
  /** The class of a server that has restarted. Default: the subject's. */
  readonly Restarted?: StudentRaft['Raft'] | undefined
  readonly subject: StudentRaft
  readonly seed: number
  readonly size: number
  /** The first stage checks only terms and votes. */
  readonly depth: 'terms' | 'logs'
  /**
   * Whether to stop at the first broken rule (`mistake`), or to continue and see whether it leads to a safety violation
   * (`damage`).
   */
  readonly endsAt: 'mistake' | 'damage'
  /** Whether the story mentions writes to disk. */
  readonly hasCrashes: boolean
  readonly story?: StoryWriter
  readonly onMisspelling?: (advice: string) => void
  readonly knownCause?: string | undefined
}

const wakeTimeoutsMax = 4
/** JSON of this length takes about as long to write and read as one call of the student's code. */
const lengthPerCall = 200

/** Servers that run a student's Raft, with their disks and every message that they have sent. A schedule moves it step by step. */
export class GraderSimulation {
  readonly options: SimulationOptions
  readonly ids: readonly number[]
  readonly violations: RunViolations
  readonly checker: ProtocolChecker
  readonly commits: CommitChecker
  readonly story: StoryWriter | undefined
  readonly messages: GraderMessage[] = []
  /** The steps so far, without those that did nothing. */
  readonly steps: GraderAction<GraderStep>[] = []
  commands = 0
  /** An estimate of CPU time that is the same on every machine. */
  cost = 0
  /** The last call of the student's code. */
  last: { readonly server: number; readonly activity: StudentActivity } = { server: 0, activity: 'constructor' }
  readonly #instances = new Map<number, ServerInstance>()
  readonly #reactions = new Map<number, ReactionChecker>()
  readonly #disks = new Map<number, string>()
  readonly #sentBy = new Map<number, GraderMessage[][]>()
  #action = 0
  #crash: CrashPoint | undefined
  #effects = 0
  #requests = 0
  #inCall = { messages: 0, prints: 0 }
  #printedLength = 0

  constructor(options: SimulationOptions) {
    this.options = options
    this.ids = Array.from({ length: options.size }, (_, at) => at + 1)
    this.violations = new RunViolations(options.endsAt, options.knownCause)
    this.checker = new ProtocolChecker(options.size, options.depth, this.violations)
    this.commits = new CommitChecker(this.checker, this.violations)
    this.story = options.story
  }

  /** @throws runEnded, as `take` does. */
  start(): void {
    for (const id of this.ids) this.#recordStep(-id, id, () => this.#start(id, 0))
  }

  instance(id: number): ServerInstance {
    return this.#instances.get(id) as ServerInstance
  }

  find({ action, to, nth, method }: MessageName): GraderMessage | undefined {
    const message = this.#sentBy.get(action)?.[to]?.[nth]
    return message?.method === method ? message : undefined
  }

  stateOf(id: number): string {
    return showState([this.#instances.get(id)?.raft, JSON.parse(this.#disks.get(id) ?? 'null')])
  }

  /** Returns false if the step is not possible, which happens when a schedule has been shrunk. @throws runEnded */
  take(step: GraderAction<GraderStep>): boolean {
    const id = step.kind === 'deliver' ? step.message.to : step.server
    if (!this.#isPossible(step)) return false
    const effectsBefore = this.#effects
    this.steps.push(step)
    this.#recordStep(step.id, id, () => {
      this.#crash = step.crash
      if (step.atMs !== undefined) this.#runClock(id, step.atMs, () => false)
      if (!this.instance(id).isDead) this.#carryOut(id, step)
      if (step.crash !== undefined || step.kind === 'restart') this.#restart(id, step.kind === 'restart')
    })
    if (step.isSkippable && this.#effects === effectsBefore) this.steps.pop()
    return true
  }

  #isPossible(step: GraderStep): boolean {
    if (step.kind === 'snapshot') return this.commits.lastApplied(step.server) > this.checker.of(step.server).compacted
    if (step.kind !== 'deliver') return true
    const message = this.#messageOf(step)
    // The callback of a request does not survive a crash.
    return (
      message !== undefined && (message.replyTo === undefined || message.replyTo.caller?.instance === this.instance(message.to))
    )
  }

  /**
   * The message that a step delivers. With `entriesOf`, it carries an earlier request's entries, unless the student's leader caps
   * leaderCommit, which its followers may then rely on.
   */
  #messageOf({ message, entriesOf }: Extract<GraderStep, { kind: 'deliver' }>): GraderMessage | undefined {
    const request = this.find(message)
    if (entriesOf === undefined) return request
    const earlier = this.options.capsLeaderCommit ? undefined : this.find(entriesOf)
    return request && earlier && withEntriesOf(request, earlier, this.checker.leaders)
  }

  #recordStep(action: number, id: number, run: () => void): void {
    const { violations, story } = this
    const mistakeBefore = violations.mistake
    this.#action = action
    try {
      run()
    } finally {
      story?.end(action, id, this.stateOf(id), violations.mistake === mistakeBefore ? undefined : violations.mistake?.message)
    }
  }

  #carryOut(id: number, step: GraderStep): void {
    if (step.kind === 'deliver') this.#deliver(this.#messageOf(step) as GraderMessage)
    else if (step.kind === 'wake') {
      const before = this.#requests
      this.story?.event(this.checker.leaderAmong([id]) === undefined ? 'times out' : 'runs its timer')
      this.#runClock(id, this.instance(id).nowMs + wakeTimeoutsMax * this.options.timeoutMs, () => this.#requests > before)
    } else if (step.kind === 'submit') {
      const command = commandOf(++this.commands)
      this.story?.command(command)
      this.#callMethod(id, 'clientRequest', command)
    } else if (step.kind === 'snapshot') {
      const index = this.commits.lastApplied(id)
      this.story?.event(`takes a snapshot through index ${index}`)
      this.commits.mayRestore(id, index)
      this.#callMethod(id, 'takeSnapshot', index, snapshotOf(index))
      this.checker.of(id).compacted = index
    }
  }

  #runClock(id: number, untilMs: number, isDone: () => boolean): void {
    const instance = this.instance(id)
    while (instance.nextDueMs <= untilMs && !instance.isDead) {
      if (isDone() && instance.nextDueMs > instance.nowMs) return
      this.#call(id, 'a timer', instance.takeTimer())
    }
    if (!isDone()) instance.nowMs = Math.max(instance.nowMs, untilMs)
  }

  #deliver(message: GraderMessage): void {
    const { from, to, method, rpc, replyTo } = message
    this.story?.delivery(message)
    message.deliveries++
    this.cost += message.json.length / lengthPerCall
    const fields: unknown = JSON.parse(message.json)
    if (this.options.onMisspelling && isFields(fields)) watchSpelling(fields, this.options.onMisspelling)
    const reactions = this.#reactions.get(to) as ReactionChecker
    if (replyTo !== undefined) {
      reactions.receivedReply(message)
      if (rpc.kind === 'requestVote') this.checker.of(to).ballots.received(message)
      const leadership = this.checker.leaders.of(this.checker.of(to).ledTerm)
      if (leadership !== undefined && message.isAccepting && rpc.kind !== 'requestVote' && rpc.term < leadership.term)
        leadership.staleReply = rpc
      this.#call(to, 'the callback for a reply', () => replyTo.caller?.onReply(fields))
      return
    }
    const instance = this.instance(to)
    const arrival = this.checker.arrived(to, rpc)
    const checkReply = reactions.receivedRequest(message)
    this.commits.arrived(to, rpc, Math.max(arrival.term, reactions.term))
    let hasReplied = false
    const reply = this.#effect(to, instance, 'reply', (results: unknown) => {
      hasReplied = true
      if (!isFields(results) || (rpc.kind !== 'other' && !isIndex(results.term)))
        return this.#reject(to, `replies to ${method} with ${formatStudentValue(results)}. Expected an object with the term`)
      const accepts = isAccepting(rpc, results)
      const term = rpc.kind === 'other' ? 0 : (results.term as number)
      this.story?.effect(`replies ${formatStudentValue(results)}`)
      if (!message.isShortened)
        this.#post(to, from, results, { method, rpc, term, replyTo: message, isAccepting: accepts, caller: undefined })
      if (rpc.kind === 'other') return
      if (accepts) this.checker.accepted(to, from, rpc, arrival, results)
      else this.checker.rejected(to, from, rpc, arrival, term)
      if (!accepts) this.commits.rejected(to, rpc)
      checkReply(term, accepts)
    })
    const returned = this.#callMethod(to, method, fields, reply)
    if (!hasReplied && isFields(returned) && 'term' in returned) this.#call(to, activityOf(method), () => reply(returned))
  }

  #restart(id: number, isWholeStep: boolean): void {
    const { nowMs } = this.instance(id)
    this.instance(id).isDead = true
    this.#crash = undefined
    this.checker.restarted(id)
    this.commits.restarted(id)
    if (isWholeStep) this.story?.event('crashes')
    else this.story?.effect('crashes')
    this.story?.effect(
      `restarts from ${this.#disks.has(id) ? formatStudentValue(JSON.parse(this.#disks.get(id) as string)) : 'an empty disk'}`,
    )
    this.#start(id, nowMs)
  }

  #start(id: number, nowMs: number): void {
    const instance = new ServerInstance({
      nowMs,
      random: randomStreamFor(this.options.seed, id + 8 * this.checker.of(id).restarts),
      print: (values) => this.#print(id, values),
      reject: ({ property, message }) => this.violations.end(property, `S${id} ${message}`),
    })
    this.#instances.set(id, instance)
    this.#reactions.set(id, new ReactionChecker(id, instance, this.options, this.violations))
    this.#call(id, 'constructor', () => {
      const { subject, Restarted = subject.Raft } = this.options
      instance.raft = new (this.checker.of(id).restarts > 0 ? Restarted : subject.Raft)(this.#host(id, instance))
    })
  }

  /** All that the student's code can do to the simulation. */
  #host(id: number, instance: ServerInstance): object {
    const { checker, commits, story } = this
    const peers = this.ids.filter((other) => other !== id)
    const reactions = this.#reactions.get(id) as ReactionChecker
    const hasLogs = this.options.depth === 'logs'
    const reject = (message: string): never => this.#reject(id, message)
    const indexFor = (name: string, index: unknown): number =>
      isIndex(index) ? index : reject(`calls host.${name} with the index ${formatStudentValue(index)}. Expected a whole number`)
    return {
      id,
      peers: [...peers],
      call: this.#effect(
        id,
        instance,
        'call',
        (to: number, method: unknown, args: unknown, onReply: unknown = () => undefined) => {
          if (!peers.includes(to))
            reject(`calls host.call for the server ${formatStudentValue(to)}. Expected one of the numbers in host.peers`)
          if (typeof method !== 'string' || !isFields(args) || typeof onReply !== 'function')
            return reject('calls host.call wrongly. Expected a peer, the name of a method, an object and a function')
          const { rpc, entries } = readRequest(method, args, this.options.depth, reject)
          const caller = { instance, onReply: onReply as (reply: unknown) => void }
          if (story !== undefined && rpc.kind === 'appendEntries' && checker.leaders.of(rpc.term)?.id !== id)
            story.effect(`leads term ${rpc.term}`)
          story?.listed(`sends ${clip(method, 40)} to `, `S${to}`)
          this.#requests++
          this.#post(id, to, args, { method, rpc, term: rpc.term, replyTo: undefined, isAccepting: false, caller })
          checker.requested(id, rpc, entries, { mayBeLate: reactions.mayBeLate(this.last.activity) })
          commits.requested(id, to, rpc)
          reactions.sent(to, method, rpc, this.last.activity)
        },
      ),
      load: (): unknown => JSON.parse(this.#disks.get(id) ?? 'null'),
      store: this.#effect(id, instance, 'store', (state: unknown) => {
        if (this.options.hasCrashes) story?.effect('stores')
        this.#disks.set(id, this.#encode(id, state))
      }),
      apply: this.#effect(id, instance, 'apply', (index: unknown, command: unknown) => {
        if (!hasLogs) return
        story?.listed('applies index ', formatStudentValue(index))
        commits.applied(id, indexFor('apply', index), command)
      }),
      restore: this.#effect(id, instance, 'apply', (index: unknown, data: unknown) => {
        if (index !== 0) story?.effect(`restores the snapshot through index ${formatStudentValue(index)}`)
        commits.restored(id, indexFor('restore', index), data)
        checker.of(id).compacted = index as number
      }),
    }
  }

  /**
   * Wraps a function through which the student's code affects the simulation. If the step is to crash the server at this `kind`
   * of effect, the server dies after the first one, and its later effects are ignored.
   */
  #effect<Args extends unknown[]>(id: number, instance: ServerInstance, kind: CrashPoint, run: (...args: Args) => void) {
    return (...args: Args): void => {
      if (this.violations.ending !== undefined) throw runEnded
      const running = runningNow()
      if (running !== instance)
        running?.reject({ property: 'interface', message: "uses another server's host. Keep all state in the object" })
      if (instance.isDead) return
      this.#effects++
      run(...args)
      if (this.#crash === kind) this.instance(id).isDead = true
    }
  }

  #post(
    from: number,
    to: number,
    fields: unknown,
    rest: Omit<GraderMessage, 'name' | 'from' | 'to' | 'json' | 'deliveries'>,
  ): void {
    if (++this.#inCall.messages > graderLimits.messagesPerCall)
      this.violations.end('flood', `S${from} sends more than ${graderLimits.messagesPerCall} messages at once`)
    const messagesMax = graderLimits.messagesPerRun + graderLimits.messagesPerCommand * this.commands
    if (this.messages.length >= messagesMax)
      this.violations.end(
        'flood',
        `the servers send more than ${messagesMax} messages in one run. Does every reply cause a request?`,
      )
    const sent = this.#sentBy.get(this.#action) ?? []
    this.#sentBy.set(this.#action, sent)
    sent[to] ??= []
    const name = { action: this.#action, to, nth: sent[to].length, method: rest.method }
    const message = { name, from, to, json: this.#encode(from, fields), deliveries: 0, ...rest }
    sent[to].push(message)
    this.messages.push(message)
  }

  #encode(id: number, value: unknown): string {
    const json = JSON.stringify(value ?? null) ?? 'null'
    this.cost += 1 + json.length / lengthPerCall
    if (json.length > graderLimits.jsonLength) this.violations.end('flood', `S${id} sends or stores more than 1 MB at once`)
    return json
  }

  #print(id: number, values: readonly unknown[]): void {
    for (const value of values) if (typeof value === 'string') this.#printedLength += value.length
    if (++this.#inCall.prints > graderLimits.printsPerCall)
      this.violations.end('flood', `S${id} prints more than ${graderLimits.printsPerCall} lines at once`)
    if (this.#printedLength > graderLimits.printedLengthPerRun)
      this.violations.end('flood', 'the servers print more than 16 MB in one run')
    if (!this.instance(id).isDead) this.story?.print(values)
  }

  #reject(id: number, message: string): never {
    return this.violations.end('interface', `S${id} ${message}`)
  }

  #callMethod(id: number, name: string, ...args: unknown[]): unknown {
    const { raft } = this.instance(id)
    return this.#call(id, activityOf(name), () => {
      const method: unknown = Reflect.get(raft, name)
      return typeof method === 'function' ? method.apply(raft, args) : this.#reject(id, `has no method ${clip(name, 40)}`)
    })
  }

  /** Every call into the student's code goes through here. */
  #call(id: number, activity: StudentActivity, run: () => unknown): unknown {
    const { subject, seed } = this.options
    const instance = this.instance(id)
    let returned: unknown
    this.cost++
    this.last = { server: id, activity }
    this.#inCall = { messages: 0, prints: 0 }
    subject.onCall?.(seed, id, activity)
    setRunning(instance)
    try {
      returned = run()
    } catch (error) {
      if (this.violations.ending === undefined && !instance.isDead) {
        this.story?.effect('throws')
        this.violations.end('error', `S${id} throws in ${activity}: ${showError(error, subject.source)}`)
      }
    } finally {
      setRunning(undefined)
    }
    if (this.violations.ending !== undefined) throw runEnded
    if (instance.hasMadePromise) this.#reject(id, `uses a promise or an async function in ${activity}. Use callbacks and timers`)
    return returned
  }
}
