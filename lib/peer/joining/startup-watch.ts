/** Whether the cluster still takes this peer for one of its own, and what a start that goes on waiting is waiting for. */
import type { ManagerAddress } from '../../api/session.js'
import type { Clock } from '../../base/clock.js'
import { deferred } from '../../base/deferred.js'
import { isSkeinError, messageOf, SkeinError } from '../../base/errors.js'
import type { Logger } from '../../base/logger.js'
import type { LinkPool } from '../../overlay/transport/index.js'
import { isRefusalOf } from '../client/ask-managers.js'

export interface StandingWorld {
  readonly node: string
  readonly clock: Clock
  readonly logger: Logger
  /** Aborts when the peer stops. */
  readonly stopping: AbortSignal
  /** When its start was over, by the clock; undefined before. */
  runningSinceMs(): number | undefined
  isManager(): boolean
  /** Managers as last heard of, this peer among them if it is one. */
  managers(): readonly ManagerAddress[]
}

/** A wait is told of after this long, and then every so often: long enough for an election or two, short for who looks on. */
const firstWordMs = 5_000
const nextWordMs = 30_000
/** So long a manager may take to hear of a key: while a cluster is founded, or until it has caught up. */
const heardByMs = 30_000
const unheardYet = 'the managers have not heard of this node’s key yet'
/** A copy of a worker's directory may get in where nobody has a link to the original. Within seconds it dials the leader, who has one. */
const newMs = 60_000

export class StartupWatch {
  readonly #world: StandingWorld
  readonly #over = deferred<unknown>()
  #failure: { readonly error: unknown } | undefined
  /** Who knows no root that our certificate comes from. */
  readonly #estranged = new Set<string>()
  #isDoubled = false
  /** Waits under way. */
  #waits = 0
  /** The last thing that went wrong, for people. */
  #lastTrouble: string | undefined
  #unheardSinceMs: number | undefined

  constructor(world: StandingWorld) {
    this.#world = world
  }

  /** Resolves with the reason once this peer cannot go on: the cluster refused it, or a part of it failed. Never rejects. */
  get over(): Promise<unknown> {
    return this.#over.promise
  }

  /** This peer cannot go on. The first reason counts. */
  fail(error: unknown): void {
    this.#failure ??= { error }
    this.#over.resolve(this.#failure.error)
  }

  /** Listens to what becomes of this peer's dials. */
  watch(pool: LinkPool): void {
    const { node } = this.#world
    pool.observe((event) => {
      if (event.type === 'up') this.#estranged.delete(event.node)
      if (event.type !== 'missed') return
      this.trouble(event.error)
      const { error } = event
      const isRemoved = isRefusalOf(node, error)
      const isDouble = isSkeinError(error, 'ERR_SKEIN_ALREADY_EXISTS') && error.detail.name === node
      // Two managers of one id would vote twice: one must go, whichever is refused. Of two workers it is the one that is new: a stolen key
      // would end the node it was stolen from.
      const mayStay = this.#runningMs >= newMs && !this.#world.isManager()
      if (isDouble && mayStay) this.#sayDouble(error)
      // Of a retired root's key a manager may hear yet: while a cluster is founded, or when it has caught up.
      if (isSkeinError(error, 'ERR_SKEIN_BAD_CERTIFICATE') && error.detail.reason === 'unknown-root')
        this.#estranged.add(event.node)
      if (isRemoved || (isDouble && !mayStay) || this.#isLeftBehind()) this.fail(error)
    })
  }

  /** For how long; less than 0 while it starts. */
  get #runningMs(): number {
    const { clock, runningSinceMs } = this.#world
    return clock.now() - (runningSinceMs() ?? Number.POSITIVE_INFINITY)
  }

  #sayDouble(error: SkeinError): void {
    if (this.#isDoubled) return
    this.#isDoubled = true
    this.#world.logger.error({ error: error.message }, 'another process has this node’s key, and a manager keeps to that one')
  }

  /**
   * One manager may have been away itself. A rotation is known to a majority, so of any other majority one knows the root of today. That
   * is said by ends that proved nothing, so it ends a start and no peer that runs: in its way somebody else may stand.
   */
  #isLeftBehind(): boolean {
    // One that runs waits too, while it is promoted.
    if (this.#waits === 0 || this.#runningMs >= 0) return false
    const managers = this.#world.managers()
    return managers.filter(({ node }) => this.#estranged.has(node)).length * 2 > managers.length
  }

  /** Something stands in the way of what is waited for. */
  trouble(error: unknown): void {
    const isUnheard = isSkeinError(error, 'ERR_SKEIN_BAD_CERTIFICATE') && error.detail.reason === 'retired-root'
    const nowMs = this.#world.clock.now()
    this.#unheardSinceMs = isUnheard ? (this.#unheardSinceMs ?? nowMs) : undefined
    // Its words are for who will never be heard of, and tell to empty a directory.
    const mayPass = this.#unheardSinceMs !== undefined && nowMs - this.#unheardSinceMs < heardByMs
    this.#lastTrouble = mayPass ? unheardYet : messageOf(error)
  }

  /**
   * Resolves when `done` does; meanwhile says every now and then what is missing and why.
   * @param progress how far it has come, asked whenever something is said
   * @throws {SkeinError} ERR_SKEIN_STOPPED, or why this peer cannot go on, or what `done` rejects with
   */
  async waitFor(what: string, done: Promise<void>, progress?: () => string): Promise<void> {
    const { stopping } = this.#world
    const stopped = deferred<never>()
    const onAbort = (): void =>
      stopped.reject(this.#failure?.error ?? new SkeinError('ERR_SKEIN_STOPPED', `stopped before ${what}`, { what }))
    stopping.addEventListener('abort', onAbort, { once: true })
    if (stopping.aborted) onAbort()
    const quiet = this.#sayWhileWaiting(what, progress)
    this.#waits++
    try {
      await Promise.race([done, stopped.promise, this.over.then((error) => Promise.reject(error))])
    } finally {
      this.#waits--
      quiet()
      stopping.removeEventListener('abort', onAbort)
    }
  }

  /** Returns how to end it. */
  #sayWhileWaiting(what: string, progress: (() => string) | undefined): () => void {
    const { clock, logger } = this.#world
    const beganMs = clock.now()
    let cancel = (): void => undefined
    const say = (): void => {
      const waitedSeconds = Math.round((clock.now() - beganMs) / 1_000)
      const why = progress?.() ?? this.#lastTrouble
      logger.warn(
        { waitedSeconds, ...(why !== undefined && { why }) },
        `still waiting: ${what}${why === undefined ? '' : `; ${why}`}`,
      )
      cancel = clock.after(nextWordMs, say)
    }
    cancel = clock.after(firstWordMs, say)
    return () => cancel()
  }
}
