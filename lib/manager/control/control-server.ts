import { setImmediate } from 'node:timers/promises'
import type { CallHead, ControlCaller, ControlStreams, ControlVerbs, StreamVerb, Verb } from '../../api/control.js'
import { maybeStaleVerbs, readVerbs, unknownOutcome } from '../../api/control.js'
import type { CertificateAuthority, Change, Endpoint, Kind, List, LogLine, Status, Why } from '../../api/types.js'
import { assert } from '../../base/assert.js'
import type { Clock } from '../../base/clock.js'
import { isSkeinError, SkeinError } from '../../base/errors.js'
import { retry, retryClassOf } from '../../base/retry.js'
import type { Op } from '../../model/command.js'
import type { Network as NetworkRecord } from '../../model/network.js'
import type { Node as NodeRecord, NodeRole } from '../../model/node.js'
import type { Secret } from '../../model/secret.js'
import type { Service as ServiceRecord } from '../../model/service.js'
import { parseTaskId, type Task as TaskRecord } from '../../model/task.js'
import type { StoreChange } from '../../store/changes.js'
import { refusalOf, resolveService, resolveTask } from '../../store/index.js'
import type { Store } from '../../store/store.js'
import type { KeyValue } from '../../store/view.js'
import { LeaderAbsence } from '../replica/leader-absence.js'
import { backup } from './backup.js'
import { mergeLogs } from './logs.js'
import { networkVerbs } from './network-verbs.js'
import { nodeVerbs } from './node-verbs.js'
import { payloadVerbs } from './payload-verbs.js'
import {
  type Lights,
  pageOf,
  presentKey,
  presentKeyChange,
  presentNetwork,
  presentNode,
  presentService,
  presentTask,
} from './present.js'
import { serviceVerbs } from './service-verbs.js'
import { taskVerbs } from './task-verbs.js'

/** What the control server needs of the manager around it. */
export interface ControlWorld extends Lights {
  readonly clock: Clock
  readonly store: Store
  /** How long a call waits for a leader before it says that there is none: several elections long. */
  readonly leaderWaitMs: number
  status(): Status
  /** True while this manager leads and its duties run. */
  leading(): boolean
  /** Aborts when its present leadership ends. */
  term(): AbortSignal
  /** True from when it takes part no more. */
  isStopped(): boolean
  /** Node id of the leader as this manager knows it. */
  leaderNode(): string | undefined
  /** Resolves when the leader may have changed, or after `waitMs`. */
  leaderNews(waitMs: number, signal: AbortSignal | undefined): Promise<void>
  /** A point in the log no older than this moment. @throws ERR_SKEIN_NO_QUORUM, ERR_SKEIN_NOT_LEADER */
  linearizable(deadlineMs: number): Promise<void>
  /** A call to another manager's control server. */
  forward<V extends Verb>(node: string, verb: V, params: ControlVerbs[V][0], head: CallHead): Promise<ControlVerbs[V][1]>
  forwardStream<V extends StreamVerb>(
    node: string,
    verb: V,
    params: ControlStreams[V][0],
    signal: AbortSignal | undefined,
  ): AsyncIterable<ControlStreams[V][1]>
  invite(role: NodeRole): string
  rotateToken(role: NodeRole, requestId: string): Promise<void>
  authority(): CertificateAuthority
  rotateRoot(requestId: string): Promise<void>
  /** The value of a secret as only managers can read it. */
  sealSecret(id: string, data: Uint8Array): Uint8Array
  /** That value again. @throws {SkeinError} ERR_SKEIN_CORRUPT */
  openSecret(secret: Secret): Uint8Array
  /** Throws when removing this manager would risk the quorum. */
  checkRemovable(node: NodeRecord): void
  /** Throws when demoting this manager would risk the quorum. */
  checkDemotable(node: NodeRecord): void
  placement(task: TaskRecord): Why['placement']
  /** Why a task that could run is not told to yet; known on the leader. */
  waitsFor(task: TaskRecord): string | undefined
  /** Where a service's tasks answer, by what their nodes say. */
  endpoints(service: string): readonly Endpoint[]
  agentLogs(
    node: string,
    task: string,
    request: ControlStreams['logs'][0],
    signal: AbortSignal,
  ): AsyncIterable<Omit<LogLine, 'task' | 'node'>>
}

type VerbTable = { readonly [V in Verb]: (params: ControlVerbs[V][0], head: CallHead) => Promise<ControlVerbs[V][1]> }

/** Between two tries of a call whose leader just went away. */
const retryMs = 100

/** Ends an attempt for which no leader is known. Callers never see this error. */
const noLeader = new SkeinError('ERR_SKEIN_NOT_LEADER', 'no leader is known', { leader: undefined })

/**
 * ControlApi carried out: on the leader against the store, elsewhere by asking the leader. Reads without a quorum answer from this
 * manager's own tables, marked stale; writes then end with ERR_SKEIN_NO_QUORUM after a few election timeouts.
 */
export class ControlServer implements ControlCaller {
  readonly #world: ControlWorld
  readonly #verbs: VerbTable
  #lists: Promise<void> = Promise.resolve()
  readonly #absence: LeaderAbsence

  constructor(world: ControlWorld) {
    this.#world = world
    this.#absence = new LeaderAbsence(world.clock, world.leaderWaitMs, () => world.leaderNode() !== undefined)
    this.#verbs = this.#makeVerbs()
  }

  /** From an operator, a client or this process: goes to whoever leads, and again if that changes. */
  async call<V extends Verb>(verb: V, params: ControlVerbs[V][0], head: CallHead): Promise<ControlVerbs[V][1]> {
    if (verb === 'status') return this.#world.status() as ControlVerbs[V][1]
    if (wantsStale(params) && !this.#world.isStopped()) return this.#stale(verb, params)
    try {
      return await this.#callLeader(verb, params, head)
    } catch (error) {
      if (isSkeinError(error, 'ERR_SKEIN_NO_QUORUM') && maybeStaleVerbs.has(verb)) return this.#stale(verb, params)
      throw error
    }
  }

  /** Retries across leader changes, until the deadline or until there has been no leader for `leaderWaitMs`. */
  #callLeader<V extends Verb>(verb: V, params: ControlVerbs[V][0], head: CallHead): Promise<ControlVerbs[V][1]> {
    const { clock, leaderWaitMs } = this.#world
    const endMs = clock.now() + head.deadlineMs
    let giveUpMs = Math.min(endMs, clock.now() + leaderWaitMs)
    let lastError: unknown
    const checkActive = (): void => {
      if (head.signal?.aborted) throw new SkeinError('ERR_SKEIN_ABORTED', `${verb} was aborted by its caller`, { what: verb })
      if (this.#world.isStopped()) throw this.#stopped(verb, lastError)
    }
    const attempt = () => this.#route(verb, params, { ...head, deadlineMs: Math.max(1, endMs - clock.now()) })
    checkActive()
    return retry(attempt, async (error) => {
      const kind = retryClassOf(error)
      // If an earlier attempt may have been executed, a later refusal does not settle the outcome.
      if (kind === 'refused' && isOpen(verb, lastError)) throw outcomeUnknown(verb, head, lastError)
      if (kind === 'refused' || kind === undefined) throw error
      if (error !== noLeader && retryClassOf(lastError) !== 'unknown') lastError = error
      // There was a leader until now, so the wait for the next leader starts here.
      if (kind === 'unknown') giveUpMs = Math.min(endMs, Math.max(giveUpMs, clock.now() + leaderWaitMs))
      if (clock.now() >= giveUpMs) {
        if (isOpen(verb, lastError)) throw outcomeUnknown(verb, head, lastError)
        throw withoutLeader(verb, this.#world.status().quorum, lastError)
      }
      await this.#world.leaderNews(Math.min(retryMs, Math.max(1, giveUpMs - clock.now())), head.signal)
      // A slow leader may use the caller's whole deadline. The call ends early only if there is no leader.
      if (this.#world.leading()) giveUpMs = endMs
      checkActive()
    })
  }

  #route<V extends Verb>(verb: V, params: ControlVerbs[V][0], head: CallHead): Promise<ControlVerbs[V][1]> {
    if (this.#world.leading()) return this.carryOut(verb, params, head)
    const leader = this.#world.leaderNode()
    if (leader === undefined || leader === this.#world.status().node) throw noLeader
    return this.#ask(leader, verb, params, head)
  }

  /** Another manager can be asked, under the same request id where the outcome is open. */
  #stopped(verb: Verb, lastError: unknown): SkeinError {
    if (!isOpen(verb, lastError)) return new SkeinError('ERR_SKEIN_STOPPED', `${verb}: this peer has stopped`, { what: 'peer' })
    const { node } = this.#world.status()
    const words = `${verb}: this peer manages no more, and no answer has come; it may have happened`
    return new SkeinError('ERR_SKEIN_LINK_LOST', words, { node }, { cause: lastError })
  }

  /**
   * The leader's answer, waited for only while it leads: one that fell silent gives none, and its heir can be asked under the same
   * request id. @throws {SkeinError} ERR_SKEIN_LINK_LOST (another leads, or nobody; the outcome is unknown) and what it throws
   */
  async #ask<V extends Verb>(leader: string, verb: V, params: ControlVerbs[V][0], head: CallHead): Promise<ControlVerbs[V][1]> {
    const { clock, forward, leaderNode } = this.#world
    const deposed = new AbortController()
    const cancel = clock.every(retryMs, () => {
      if (leaderNode() !== leader) deposed.abort()
    })
    const signal = head.signal === undefined ? deposed.signal : AbortSignal.any([head.signal, deposed.signal])
    try {
      return await forward(leader, verb, params, { ...head, signal })
    } catch (error) {
      if (!deposed.signal.aborted || head.signal?.aborted) throw error
      const words = `node ${leader} does not lead any more, and has not answered`
      throw new SkeinError('ERR_SKEIN_LINK_LOST', words, { node: leader }, { cause: error })
    } finally {
      cancel()
    }
  }

  /** Only as leader. @throws {SkeinError} ERR_SKEIN_NOT_LEADER */
  async carryOut<V extends Verb>(verb: V, params: ControlVerbs[V][0], head: CallHead): Promise<ControlVerbs[V][1]> {
    if (verb === 'status') return this.#world.status() as ControlVerbs[V][1]
    if (!this.#world.leading()) {
      const leader = this.#world.leaderNode()
      throw new SkeinError('ERR_SKEIN_NOT_LEADER', `this manager does not lead; ask ${leader ?? 'again later'}`, { leader })
    }
    if (readVerbs.has(verb)) await this.#world.linearizable(Math.min(head.deadlineMs, this.#world.leaderWaitMs))
    else this.#refuseWithoutQuorum(verb)
    if (verb.endsWith('.list')) await this.#listTurn()
    return await this.#verbs[verb](params, head)
  }

  /** Lists are answered one in each turn of the event loop: of hundreds whose reads one round confirmed, heartbeats would wait for all. */
  async #listTurn(): Promise<void> {
    this.#lists = this.#lists.then(() => setImmediate())
    await this.#lists
  }

  stream<V extends StreamVerb>(
    verb: V,
    params: ControlStreams[V][0],
    signal: AbortSignal | undefined,
  ): AsyncIterable<ControlStreams[V][1]> {
    if (verb === 'watch' || verb === 'backup') return this.carryOutStream(verb, params, signal)
    const leader = this.#world.leaderNode()
    if (!this.#world.leading() && leader !== undefined && leader !== this.#world.status().node) {
      return this.#world.forwardStream(leader, verb, params, signal)
    }
    return this.carryOutStream(verb, params, signal)
  }

  /** For who came over a link and can go on with another manager: a watch ends after a few elections without a leader. */
  streamWhileLed<V extends StreamVerb>(
    verb: V,
    params: ControlStreams[V][0],
    signal: AbortSignal,
  ): AsyncIterable<ControlStreams[V][1]> {
    if (verb !== 'watch') return this.stream(verb, params, signal)
    return this.#watchWhileLed(params as ControlStreams['watch'][0], signal) as AsyncIterable<ControlStreams[V][1]>
  }

  carryOutStream<V extends StreamVerb>(
    verb: V,
    params: ControlStreams[V][0],
    signal: AbortSignal | undefined,
  ): AsyncIterable<ControlStreams[V][1]> {
    if (verb === 'watch') return this.#watch(params as ControlStreams['watch'][0], signal) as AsyncIterable<ControlStreams[V][1]>
    if (verb === 'backup')
      return backup(this.#world, params as ControlStreams['backup'][0], signal) as AsyncIterable<ControlStreams[V][1]>
    return this.#logs(params as ControlStreams['logs'][0], signal) as AsyncIterable<ControlStreams[V][1]>
  }

  /** A leader that has lost its majority but not yet its term says so at once instead of leaving the outcome open. */
  #refuseWithoutQuorum(verb: Verb): void {
    const { voters, reachable } = this.#world.status().quorum
    if (reachable > voters / 2) return
    throw new SkeinError(
      'ERR_SKEIN_NO_QUORUM',
      `${verb} refused: only ${reachable} of ${voters} managers answer. Bring managers back`,
      {
        voters,
        reachable,
      },
    )
  }

  /** From this manager's own tables, and says so. */
  async #stale<V extends Verb>(verb: V, params: ControlVerbs[V][0]): Promise<ControlVerbs[V][1]> {
    const answer = await this.#verbs[verb](params, { requestId: 'stale', deadlineMs: this.#world.leaderWaitMs })
    return (verb === 'kv.get' ? answer : { ...(answer as object), stale: true }) as ControlVerbs[V][1]
  }

  /** Of a request that was carried out already only the answer was lost: what it named may be gone, as was asked. */
  async #once(head: CallHead, act: () => Promise<unknown>): Promise<null> {
    const outcome = this.#world.store.view().outcomeOf(head.requestId)
    if (outcome?.ok === false) throw refusalOf(outcome)
    if (outcome === undefined) await act()
    return null
  }

  #makeVerbs(): VerbTable {
    const { store } = this.#world
    const view = () => store.view()
    const list = <T>(items: readonly T[]): List<T> => ({ items, version: view().version, stale: false })
    const submit = (ops: readonly Op[], head: CallHead): Promise<number> => this.#submit(ops, head)
    const once = (head: CallHead, act: () => Promise<unknown>): Promise<null> => this.#once(head, act)
    return {
      status: async () => this.#world.status(),
      invite: async ({ role }) => this.#world.invite(role),
      'tokens.rotate': async ({ role }, head) => {
        await this.#once(head, () => this.#world.rotateToken(role, head.requestId))
        return this.#world.invite(role)
      },
      'ca.show': async () => this.#world.authority(),
      'ca.rotate': async (_, head) => {
        await this.#once(head, () => this.#world.rotateRoot(head.requestId))
        return this.#world.authority()
      },
      ...nodeVerbs({
        clock: this.#world.clock,
        store,
        lights: this.#world,
        term: () => this.#world.term(),
        checkRemovable: (record) => this.#world.checkRemovable(record),
        checkDemotable: (record) => this.#world.checkDemotable(record),
        submit,
        once,
      }),
      ...serviceVerbs({ store, submit, once, endpoints: (id) => this.#world.endpoints(id) }),
      ...taskVerbs(view, this.#world),
      ...payloadVerbs({ view, submit, once, seal: (id, data) => this.#world.sealSecret(id, data) }),
      ...networkVerbs({ view, submit, once }),
      'kv.get': async ({ key }) => {
        const found = view().key(key)
        return found === undefined ? null : presentKey(found)
      },
      'kv.put': async ({ key, value, ifVersion }, head) =>
        await this.#submit([{ op: 'kv.put', key, value, ...(ifVersion !== undefined && { ifVersion }) }], head),
      'kv.delete': async ({ key, ifVersion }, head) => {
        // A put carries the condition, in the same command: all operations happen or none, and watchers hear only of the deletion.
        const condition: readonly Op[] =
          ifVersion === undefined ? [] : [{ op: 'kv.put', key, value: new Uint8Array(), ifVersion }]
        await this.#submit([...condition, { op: 'kv.delete', key }], head)
        return null
      },
      'kv.list': async ({ prefix, after }) => {
        const { items, more } = pageOf(view().keys(prefix, after))
        return { ...list(items.map(presentKey)), more }
      },
    }
  }

  async #submit(ops: readonly Op[], head: CallHead): Promise<number> {
    const outcome = await this.#world.store.submit(ops, {
      requestId: head.requestId,
      by: head.by ?? 'client',
      deadlineMs: head.deadlineMs,
      ...(head.signal && { signal: head.signal }),
    })
    return outcome.version
  }

  async *#watch({ kinds, since }: ControlStreams['watch'][0], signal: AbortSignal | undefined): AsyncGenerator<Change> {
    const wanted: readonly Kind[] = kinds ?? ['service', 'task', 'node', 'network', 'kv']
    const changes = this.#world.store.watch({ kinds: wanted, ...(since !== undefined && { since }), ...(signal && { signal }) })
    let isBegun = false
    for await (const change of changes) {
      // "Nothing new" is more than this manager can know without a leader. The first mark only says where the watch begins.
      if (isBegun && change.type === 'mark' && this.#world.leaderNode() === undefined) continue
      isBegun = true
      const shown = this.#presentChange(change)
      if (shown !== undefined) yield shown
    }
    // Its own end would look as if nothing could change any more.
    if (signal?.aborted !== true)
      throw new SkeinError('ERR_SKEIN_STOPPED', 'this manager stops, or is none any more; go on with another', { what: 'watch' })
  }

  async *#watchWhileLed(params: ControlStreams['watch'][0], signal: AbortSignal): AsyncGenerator<Change> {
    const leaderless = new AbortController()
    const release = this.#absence.observe(() => leaderless.abort())
    // Not left to the reader: one that went away between two changes never comes back to here.
    signal.addEventListener('abort', release, { once: true })
    try {
      yield* this.#watch(params, AbortSignal.any([signal, leaderless.signal]))
    } finally {
      release()
      signal.removeEventListener('abort', release)
    }
    if (signal.aborted) return
    // A code after which callers have always gone on elsewhere.
    const words = 'this manager has lost the leader, and what it tells may be old; go on with another'
    throw new SkeinError('ERR_SKEIN_UNREACHABLE', words, { address: 'none' })
  }

  #presentChange(change: StoreChange): Change | undefined {
    if (change.type === 'mark' || change.type === 'resync') return change
    if (change.kind === 'cluster') return undefined
    const { kind, version } = change
    const shown = (record: unknown) => this.#presentRecord(kind, record, change.atMs ?? this.#world.clock.wallMs())
    const was = change.was === undefined ? undefined : shown(change.was)
    if (change.type === 'set') return { type: 'set', kind, version, object: shown(change.object), was }
    assert(was !== undefined, 'a removed record was there')
    return { type: 'removed', kind, version, was }
  }

  #presentRecord(kind: Kind, record: unknown, atMs: number) {
    const view = this.#world.store.view()
    switch (kind) {
      case 'service':
        return presentService(view, record as ServiceRecord)
      case 'task':
        return presentTask(view, record as TaskRecord, this.#world)
      case 'node':
        return presentNode(view, record as NodeRecord, this.#world)
      case 'network':
        return presentNetwork(view, record as NetworkRecord)
      case 'kv':
        return presentKeyChange(record as KeyValue, atMs)
    }
  }

  async *#logs(request: ControlStreams['logs'][0], signal: AbortSignal | undefined): AsyncGenerator<LogLine> {
    const { store, agentLogs } = this.#world
    const open = (task: string, node: string, stop: AbortSignal) => agentLogs(node, task, request, stop)
    yield* mergeLogs({ store, tasks: this.#logTasks(request), open }, request, signal)
  }

  /** Looked up once: a service that is removed while somebody follows it has tasks that end, and then none. */
  #logTasks(request: ControlStreams['logs'][0]): () => readonly TaskRecord[] {
    const { store } = this.#world
    if (request.service !== undefined) {
      const { id } = resolveService(store.view(), request.service)
      return () => [...store.view().tasksOfService(id)]
    }
    if (request.task === undefined)
      throw new SkeinError('ERR_SKEIN_INVALID_OPTION', 'logs: name a service or a task', { option: 'service' })
    const { service, slot, handle } = resolveTask(store.view(), request.task)
    // A name like web.1 follows the slot; an id is that one attempt.
    const isAttempt = parseTaskId(request.task) !== undefined
    return () =>
      [...store.view().tasksOfService(service)].filter((task) => (isAttempt ? task.handle === handle : task.slot === slot))
  }
}

/** The caller asked for this manager's own answer, however old. */
function wantsStale(params: object): boolean {
  return 'stale' in params && params.stale === true
}

/** A try ended so that the write may have happened. Of a read nothing stays open. */
function isOpen(verb: Verb, lastError: unknown): boolean {
  return !readVerbs.has(verb) && retryClassOf(lastError) === 'unknown'
}

function outcomeUnknown(verb: Verb, { requestId }: CallHead, cause: unknown): SkeinError<'ERR_SKEIN_OUTCOME_UNKNOWN'> {
  return unknownOutcome(verb, requestId, cause, 'the leader went away before it answered')
}

/** No leader was found in time. Whether managers are missing is another question: this one may be cut off from the leader alone. */
function withoutLeader(verb: Verb, { voters, reachable }: Status['quorum'], cause: unknown): SkeinError<'ERR_SKEIN_NO_QUORUM'> {
  const needed = Math.floor(voters / 2) + 1
  const why =
    reachable < needed
      ? `no leader; ${reachable} of ${voters} managers reachable, ${needed} needed. Bring managers back`
      : `this manager knows no leader, though ${reachable} of ${voters} managers seem reachable: it may be cut off, or they elect one. Ask another one, or try again`
  return new SkeinError('ERR_SKEIN_NO_QUORUM', `${verb} refused: ${why}`, { voters, reachable }, { cause })
}
