/**
 * Bootstraps (founds) a cluster together with other peers that have the same token and `expect` option. These founders discover
 * each other through `join.meet` calls, and agree on the cluster's initial state by Paxos. `FoundingCore` makes the Paxos
 * decisions; `Bootstrap` sends its messages and saves its state.
 */

import { randomBytes } from 'node:crypto'
import { backoffMs } from '../../base/backoff.js'
import { type Clock, dayMs } from '../../base/clock.js'
import { abortedError, isSkeinError, SkeinError } from '../../base/errors.js'
import type { Logger } from '../../base/logger.js'
import { settlesWithin } from '../../base/pause.js'
import { type Random, randomBelow } from '../../base/random.js'
import { clientPool } from '../../control/client/connection/client-pool.js'
import type { SeedResolver } from '../../control/client/connection/seeds.js'
import type { TcpTriage } from '../../overlay/swim/index.js'
import { evidenceOf, type LinkPool, type Transport } from '../../overlay/transport/index.js'
import {
  Credentials,
  type CredentialsState,
  certificateLifetimes,
  checkSecret,
  createInitialAccess,
  expiryOf,
  foundingRoot,
  issueCertificate,
  issueFrom,
  type JoinToken,
  type KeyPair,
  secretsEqual,
  serialBytes,
  trustOfToken,
} from '../../protocol/security/index.js'
import { expectMismatchMessage, FoundingBlockers } from './blockers.js'
import {
  decodeAcceptorState,
  decodeInitialState,
  encodeAcceptorState,
  encodeInitialState,
  type FounderInfo,
  type InitialClusterState,
  type MeetRequest,
  type MeetResponse,
  readMeetRequest,
  readMeetResponse,
} from './founding-messages.js'
import { FoundingCore, type PaxosDecision, type PaxosEffects, type PaxosParticipant, type PaxosRequest } from './paxos.js'
import { type JoinProbeResult, JoinProbes, unreachableMs } from './probes.js'

/** A join token that includes the seed from which every founder derives the same root certificate authority. */
export type FoundingToken = JoinToken & { readonly seed: Uint8Array }

export interface BootstrapDeps {
  readonly token: FoundingToken
  /** The number of founders. */
  readonly expect: number
  readonly self: FounderInfo
  /** Resolves the addresses in the join string. */
  readonly seeds: SeedResolver
  /** Paxos state saved before this process restarted. */
  readonly memory: Uint8Array | undefined
  /** Durable when it resolves. */
  save(memory: Uint8Array): Promise<void>
  /** Default: WebSocket. */
  readonly transport?: Transport | undefined
  /** Tests with a plain TCP connection whether an address accepts connections. */
  readonly triage: TcpTriage
  readonly clock: Clock
  /** Must not be guessable. */
  readonly random: Random
  readonly logger: Logger
  readonly signal: AbortSignal
}

/** How the founding ended for this process: it learned the initial state, or the cluster already exists. */
export type BootstrapEnd =
  | { readonly type: 'decided'; readonly beginning: InitialClusterState }
  /** The cluster exists, or the token may no longer create it. Its members may be at these addresses or at those in the join string. */
  | { readonly type: 'founded'; readonly addresses: readonly string[] }

/** After this time without a response, a plain TCP connection tells an unreachable address from an unresponsive process. */
const quickResponseMs = 500
const [roundMinMs, roundMaxMs] = [200, 1_000]
const bootstrapCertificateMs = 365 * dayMs
/** `detail.what` of the error sent to a peer with a different `expect`. */
const expectMismatch = 'expect'

/** One process's participation in founding a cluster. */
export class Bootstrap {
  readonly #deps: BootstrapDeps
  readonly #core: FoundingCore<Uint8Array>
  readonly #pool: LinkPool
  readonly #founders = new Map<string, FounderInfo>()
  /** Current and past addresses of participants. */
  readonly #addresses = new Set<string>()
  readonly #pending = new Set<string>()
  /**
   * What each address turned out to be: a 'founder' that also waits, a 'member' of an existing cluster, a 'foreign' peer that
   * does not know the token, or no usable response.
   */
  readonly #probes = new JoinProbes()
  /** The probes in progress, by address. */
  readonly #probing = new Map<string, Promise<void>>()
  #isOver = false
  /** Collects the reasons why the bootstrap has not finished, for log lines and errors. */
  readonly #blockers: FoundingBlockers
  readonly #end: PromiseWithResolvers<PaxosDecision<Uint8Array>> = Promise.withResolvers<PaxosDecision<Uint8Array>>()
  #saving: Promise<void> = Promise.resolve()
  #nextRound: PromiseWithResolvers<void> = Promise.withResolvers<void>()

  constructor(deps: BootstrapDeps) {
    const { token, self, expect, random, clock, transport, memory } = deps
    this.#deps = deps
    const { id, name, address } = self
    const saved = memory && decodeAcceptorState(token.root, memory)
    this.#core = new FoundingCore({ id, name, address }, expect, random, saved)
    this.#founders.set(id, self)
    this.#blockers = new FoundingBlockers(name, expect)
    const credentials = new Credentials({ own: undefined, trust: trustOfToken(token) }, () => clock.wallMs())
    this.#pool = clientPool(credentials, { clock, random, transport })
  }

  /** A log line that lists present and missing participants, with reasons. */
  get progress(): string {
    // A peer that already belongs to a cluster responds without a name, and may also be listed under its name.
    const present = this.#core.present(this.#deps.clock.now()).filter(({ name }) => name !== '')
    const awaited = present.length < this.#deps.expect ? [] : this.#probes.awaited(this.#deps.clock.now())
    const probing = awaited.length === 0 ? '' : `; waiting up to 60 s for a cluster that may exist at ${awaited.join(', ')}`
    return this.#blockers.describe(present) + probing
  }

  /** Describes the participants that cannot be reached at the address that they advertise; undefined if there are none. */
  get wrongAddresses(): string | undefined {
    return this.#blockers.wrongAddresses(this.#core.present(this.#deps.clock.now()))
  }

  /** The addresses that gave no usable response, each with the reason. */
  get skipped(): readonly string[] {
    return this.#probes.skipped
  }

  /** False while some address may still turn out to belong to an existing cluster. */
  get #mayBootstrap(): boolean {
    return !this.#isOver && !this.#hasExpired && this.#probes.mayBootstrap(this.#deps.clock.now())
  }

  /** An expired token only joins. A bootstrap that may have been decided in time is still finished, also after a restart. */
  get #hasExpired(): boolean {
    return this.#deps.clock.wallMs() >= expiryOf(this.#deps.token.seed) && !this.#core.hasAccepted
  }

  /**
   * Resolves when the initial state is chosen, or the cluster turns out to exist.
   * @throws {SkeinError} ERR_SKEIN_ALREADY_EXISTS (another founder has our name), ERR_SKEIN_INVALID_OPTION (`expect`: most others
   * were given another number), ERR_SKEIN_ABORTED, ERR_SKEIN_DIR_UNUSABLE
   */
  async hold(): Promise<BootstrapEnd> {
    const { signal, clock, random } = this.#deps
    const onAbort = (): void => this.#end.reject(abortedError('founding', 'founding: aborted'))
    signal.addEventListener('abort', onAbort, { once: true })
    if (signal.aborted) onAbort()
    const end = this.#end.promise.finally(() => {
      this.#isOver = true
      this.#nextRound.resolve()
    })
    const rounds = async (): Promise<void> => {
      for (let round = 0; !this.#isOver; round++) {
        if (this.#hasExpired) return this.#end.resolve({ type: 'founded' })
        for (const address of await this.#addressesToProbe())
          if (!this.#probing.has(address))
            this.#probing.set(
              address,
              this.#probe(address).finally(() => this.#probing.delete(address)),
            )
        this.#carryOut(this.#core.tick(clock.now(), this.#mayBootstrap))
        this.#endIfHopeless()
        this.#nextRound = Promise.withResolvers<void>()
        const cancel = clock.after(backoffMs(round, { firstMs: roundMinMs, maxMs: roundMaxMs }, random), this.#nextRound.resolve)
        if (!this.#isOver) await this.#nextRound.promise
        cancel()
      }
    }
    try {
      const [outcome] = await Promise.all([end, rounds()])
      if (outcome.type === 'founded') return { ...outcome, addresses: [...this.#addresses] }
      return { type: 'decided', beginning: decodeInitialState(outcome.value) }
    } finally {
      signal.removeEventListener('abort', onAbort)
      await this.#pool.stop()
    }
  }

  /**
   * Handles `join.meet` during the founding.
   * @throws {SkeinError} ERR_SKEIN_BAD_JOIN_SECRET, ERR_SKEIN_BAD_MESSAGE, ERR_SKEIN_PRECONDITION, ERR_SKEIN_ALREADY_EXISTS
   */
  async handleRequest(input: unknown): Promise<MeetResponse> {
    const request = readMeetRequest(input)
    if (!secretsEqual(request.secret, this.#deps.token.secret)) throw wrongSecret()
    // Contact the sender even if its request is refused, so that both sides learn the reason.
    this.#addAddresses([request.from.address])
    this.#rejectExpectMismatch(request)
    this.#rejectSameName(request.from)
    this.#addFounder(request.from, request.known)
    this.#recordProbeResult(request.from.address, 'founder')
    const isBallot = request.question.type !== 'hello'
    // The probes of a process that has just started are about to finish. Declining now would cost the proposer a round.
    if (isBallot && !this.#mayBootstrap)
      await settlesWithin(Promise.all(this.#probing.values()), this.#deps.clock, quickResponseMs)
    const { answer, memory } = this.#core.handleRequest(request.question, this.#mayBootstrap)
    if (isBallot) await this.#save(memory)
    return { from: this.#deps.self, known: this.#known(), answer }
  }

  #rejectExpectMismatch({ expect: theirs, from }: MeetRequest): void {
    const { expect, clock } = this.#deps
    if (theirs === expect) return
    this.#blockers.otherNumber(from.address, theirs, clock.now())
    throw new SkeinError('ERR_SKEIN_PRECONDITION', expectMismatchMessage(expect, theirs), {
      what: expectMismatch,
      reason: 'misconfigured',
    })
  }

  #rejectSameName({ id, name, address }: FounderInfo): void {
    const { self } = this.#deps
    if (id === self.id || name !== self.name) return
    const message = `name: two founders are named ${name} (${self.address} and ${address}); give each its own name`
    throw new SkeinError('ERR_SKEIN_ALREADY_EXISTS', message, { kind: 'node', name })
  }

  /** Gives up once at least half of the participants have had a different `expect` for a while. */
  #endIfHopeless(): void {
    const nowMs = this.#deps.clock.now()
    const error = this.#blockers.hopeless(this.#core.present(nowMs), nowMs)
    if (error !== undefined) this.#end.reject(error)
  }

  /**
   * Resolves the join string again, and returns its addresses plus those learned from other founders. Host names that have not
   * resolved cannot be probed, but still delay the bootstrap.
   */
  async #addressesToProbe(): Promise<readonly string[]> {
    const found = await this.#deps.seeds.list()
    this.#blockers.named(found, this.#deps.self.address)
    this.#blockers.unresolved(this.#deps.seeds.unknown)
    const { seeds, self, clock } = this.#deps
    const names = [...seeds.pending, ...seeds.unknown.map(({ said }) => said)]
    this.#probes.list(
      [...found, ...this.#addresses, ...names].filter((address) => address !== self.address),
      clock.now(),
    )
    for (const { said } of seeds.unknown) this.#probes.saw(said, 'unreachable', clock.now())
    return this.#probes.addresses.filter((address) => !names.includes(address))
  }

  async #probe(address: string): Promise<void> {
    const { clock, triage } = this.#deps
    const hello = this.#sendRequest(address, { type: 'hello' })
    if ((await settlesWithin(hello, clock, quickResponseMs)) || this.#isOver) return
    const seen = await triage(address, unreachableMs - quickResponseMs)
    this.#recordProbeResult(address, seen === 'accepting' ? 'unresponsive' : seen === 'refused' ? 'closed' : 'unreachable')
    await hello
  }

  #recordProbeResult(address: string, result: JoinProbeResult): void {
    if (this.#isOver) return // the end aborts the probes in progress
    const [couldBootstrap, nowMs] = [this.#mayBootstrap, this.#deps.clock.now()]
    this.#probes.saw(address, result, nowMs)
    if (!couldBootstrap && this.#mayBootstrap) this.#carryOut(this.#core.tick(nowMs))
  }

  #known(): readonly string[] {
    return [...this.#founders.values()].map(({ address }) => address).slice(0, 64)
  }

  #addFounder(person: FounderInfo, known: readonly string[]): void {
    if (person.id !== this.#deps.self.id) this.#founders.set(person.id, person)
    this.#addAddresses([person.address, ...known])
  }

  #addAddresses(addresses: readonly string[]): void {
    for (const address of addresses) if (this.#addresses.size < 256) this.#addresses.add(address)
  }

  /** Keeps at most one request of each type in flight to an address. The core retries. */
  async #sendRequest(address: string, question: PaxosRequest<Uint8Array>): Promise<void> {
    const { token, expect, self, signal, clock } = this.#deps
    const { callMs } = this.#core
    const requestKey = `${question.type} ${address}`
    if (this.#pending.has(requestKey)) return
    this.#pending.add(requestKey)
    try {
      const link = await this.#pool.dial(address, { deadlineMs: callMs, purpose: 'bulk', signal })
      try {
        const { role, node } = link.identity
        if (role !== 'manager') {
          // A worker proves that the cluster exists. Do not send it the token's secret, which is for managers only.
          this.#blockers.onResponse(address)
          this.#recordProbeResult(address, 'member')
          this.#carryOut(this.#core.onResponse({ id: node, name: '', address }, { type: 'founded' }, clock.now()))
          return
        }
        const request: MeetRequest = { secret: token.secret, expect, from: self, known: this.#known(), question }
        const { from, known, answer } = readMeetResponse(await link.call('join.meet', request, { deadlineMs: callMs }))
        this.#blockers.onResponse(address, from?.id)
        if (from !== undefined) this.#addFounder(from, known)
        const { id, name } = from ?? { id: '', name: '' }
        // The address may be an alias of our own.
        if (id !== self.id)
          this.#carryOut(this.#core.onResponse({ id, name, address: from?.address ?? address }, answer, clock.now()))
        this.#recordProbeResult(address, answer.type === 'founded' || answer.type === 'decided' ? 'member' : 'founder')
      } finally {
        link.close('answered')
      }
    } catch (error) {
      this.#onRejected(address, error)
    } finally {
      this.#pending.delete(requestKey)
    }
  }

  #onRejected(address: string, error: unknown): void {
    const { self, clock } = this.#deps
    this.#blockers.onFailure(address, error)
    if (isSkeinError(error, 'ERR_SKEIN_PRECONDITION') && error.detail.what === expectMismatch)
      this.#blockers.otherNumber(address, undefined, clock.now())
    // Retrying cannot resolve a name conflict.
    if (isSkeinError(error, 'ERR_SKEIN_ALREADY_EXISTS') && error.detail.name === self.name) this.#end.reject(error)
    const result = probeResultOf(error)
    if (result !== undefined) this.#recordProbeResult(address, result)
  }

  #carryOut(effects: PaxosEffects<Uint8Array>): void {
    this.#applyEffects(effects).catch((error: unknown) => this.#end.reject(error))
  }

  /**
   * Executes a Paxos step: saves `memory`, then sends `request`, builds a value to propose if `make` asks for one, and ends with
   * `outcome`.
   */
  async #applyEffects({ memory, request, make, outcome }: PaxosEffects<Uint8Array>): Promise<void> {
    await this.#save(memory)
    for (const who of request?.to ?? []) {
      if (request === undefined) break
      if (who.id === this.#deps.self.id) this.#callSelf(who, request.question).catch(this.#end.reject)
      else void this.#sendRequest(who.address, request.question)
    }
    if (make !== undefined) {
      const value = await this.#buildProposal(make.members)
      if (value !== undefined) this.#carryOut(this.#core.made(make.ballot, value))
    }
    if (outcome !== undefined) this.#end.resolve(outcome)
  }

  async #callSelf(self: PaxosParticipant, question: PaxosRequest<Uint8Array>): Promise<void> {
    const { answer, memory } = this.#core.handleRequest(question, this.#mayBootstrap)
    await this.#save(memory)
    this.#carryOut(this.#core.onResponse(self, answer, this.#deps.clock.now()))
  }

  /** Builds the initial state to propose. Undefined if two members share a name. */
  async #buildProposal(members: readonly PaxosParticipant[]): Promise<Uint8Array | undefined> {
    const { token, clock, random } = this.#deps
    const people = members.flatMap(({ id }) => this.#founders.get(id) ?? [])
    // A participant has just restarted without its state, or is about to fail with a name conflict.
    if (new Set(people.map(({ name }) => name)).size < people.length) return undefined
    return encodeInitialState(await makeInitialState(token, people, clock.wallMs(), random))
  }

  /** Resolves when `memory` and all earlier states are durable. */
  async #save(memory: Parameters<typeof encodeAcceptorState>[1] | undefined): Promise<void> {
    const packed = memory && encodeAcceptorState(this.#deps.token.root, memory)
    if (packed !== undefined) this.#saving = this.#saving.then(() => this.#deps.save(packed))
    await this.#saving
  }
}

/** Undefined after a timeout, which does not show whether the connection was accepted. */
function probeResultOf(error: unknown): JoinProbeResult | undefined {
  if (isSkeinError(error, 'ERR_SKEIN_OTHER_CLUSTER')) return 'foreign'
  if (isSkeinError(error, 'ERR_SKEIN_PRECONDITION') && error.detail.what === expectMismatch) return 'founder'
  const evidence = evidenceOf(error)
  if (evidence === 'silent') return undefined
  return evidence === 'refused' ? 'closed' : evidence === 'local' ? 'unreachable' : 'unresponsive'
}

/** Temporary credentials for accepting links during the founding, issued by the token's root. */
export function bootstrapCredentials(token: FoundingToken, id: string, keys: KeyPair, nowMs: number): CredentialsState {
  const { issuer, cluster } = foundingRoot(token.seed)
  const validity = { notBeforeMs: nowMs - certificateLifetimes.backdateMs, notAfterMs: nowMs + bootstrapCertificateMs }
  const subject = { cluster, role: 'manager', id } as const
  const certificate = issueCertificate(issuer, subject, keys.publicKey, validity, randomBytes(serialBytes))
  return { own: { certificate, keys }, trust: trustOfToken(token) }
}

/**
 * Handles `join.meet` when this peer is not, or no longer, founding.
 * @throws {SkeinError} ERR_SKEIN_BAD_JOIN_SECRET, ERR_SKEIN_BAD_MESSAGE
 */
export function handleLateMeet(input: unknown, beginning: InitialClusterState | undefined): MeetResponse {
  if (beginning === undefined) return { from: undefined, known: [], answer: { type: 'founded' } }
  const { secret } = readMeetRequest(input)
  const { cluster, dataKey, access, members } = beginning
  const wrong = checkSecret(access, { cluster, dataKey }, 'manager', secret)
  if (wrong !== undefined) throw wrong
  const known = members.map(({ address }) => address)
  return { from: undefined, known, answer: { type: 'decided', value: encodeInitialState(beginning) } }
}

async function makeInitialState(
  { seed }: FoundingToken,
  people: readonly FounderInfo[],
  nowMs: number,
  random: Random,
): Promise<InitialClusterState> {
  const root = foundingRoot(seed)
  const dataKey = new Uint8Array(randomBytes(32))
  const authority = { cluster: root.cluster, dataKey, nowMs }
  const access = await createInitialAccess(authority, random, root)
  const taken = new Set<number>()
  const members = people.map(({ publicKey, ...person }) => {
    let raftId = 0
    while (raftId === 0 || taken.has(raftId)) raftId = 1 + randomBelow(random, 2 ** 48 - 1)
    taken.add(raftId)
    const subject = { cluster: root.cluster, role: 'manager', id: person.id } as const
    return { ...person, raftId, certificate: issueFrom(access, authority, subject, publicKey, certificateLifetimes.nodeMs) }
  })
  return { cluster: root.cluster, dataKey, access, members }
}

function wrongSecret(): SkeinError<'ERR_SKEIN_BAD_JOIN_SECRET'> {
  const message = 'join token, secret: it does not match the bootstrap token this peer was given'
  return new SkeinError('ERR_SKEIN_BAD_JOIN_SECRET', message, { part: 'secret' })
}
