/**
 * Stops a peer once: gracefully, with a drain, for a shutdown of the host, permanently (`leave`), or after a failure. `#stop` has
 * the order of the steps. The next start undoes a drain.
 */

import { copyInput } from '../../base/copy.js'
import { isSkeinError, messageOf, SkeinError } from '../../base/errors.js'
import { systemRandom } from '../../base/system.js'
import type { Cluster } from '../../protocol/contract/cluster.js'
import type { ControlCaller } from '../../protocol/contract/control.js'
import type { LeaseHolders } from '../client/app-side.js'
import type { Peer } from '../types.js'
import type { PeerState } from '../wiring/peer-state.js'
import { whenQuorumGone } from './cluster-stop.js'
import { hasDownMarker } from './down-marker.js'
import { drainNode } from './drain-node.js'
import { handOverEarly } from './hand-over-early.js'
import { drainForShutdown, lastConnectionsMs } from './host-shutdown.js'
import { keepQuorum } from './keep-quorum.js'
import { checkLeave, notRemoved, removeOwnNode } from './leave.js'
import { StalledSteps } from './stalled-steps.js'
import { checkLeaveOptions, checkStop, type HostStopOptions, type LeaveOptions } from './stop-options.js'
import { NodeReactivator } from './undo-drain.js'

export interface ShutdownDeps {
  readonly peer: Pick<Peer, 'id' | 'name' | 'nodes' | 'clusterStatus' | 'stop'>
  readonly caller: ControlCaller
  /** Makes calls as this node. */
  readonly nodesAsSelf: Cluster['nodes']
  readonly holders: LeaseHolders
  /** Stops the peer's components, in the reverse order of their start. */
  stopParts(steps: StalledSteps): Promise<void>
}

export class PeerShutdown {
  /** The error that made the peer stop by itself. */
  failure: unknown
  /** Whether containers keep running after the peer has stopped. Undefined leaves it to the `keepTasks` option. */
  keepsContainers: boolean | undefined
  hasEnded = false
  readonly #state: PeerState
  readonly #deps: ShutdownDeps
  /** Aborts during a stop, once too few managers remain to commit anything. */
  readonly #quorumGone = new AbortController()
  readonly #ended: PromiseWithResolvers<unknown> = Promise.withResolvers<unknown>()
  #isUnableToWrite = false
  #stopped: Promise<void> | undefined
  /** When the stop began, and when its `timeoutMs` is over. */
  #stopTimes = { beganMs: 0, untilMs: 0 }
  #onAbort: (() => void) | undefined
  #left: Promise<void> | undefined
  /** Set by `leave`. `blocker` is undefined once the node's record is removed. */
  #leaving: { blocker: unknown } | undefined
  #reactivator: NodeReactivator | undefined

  constructor(state: PeerState, deps: ShutdownDeps) {
    this.#state = state
    this.#deps = deps
  }

  get hasBegun(): boolean {
    return this.#stopped !== undefined
  }

  get quorumGone(): AbortSignal {
    return this.#quorumGone.signal
  }

  /** Resolves with the failure, if any, once everything has stopped. */
  get ended(): Promise<unknown> {
    return this.#ended.promise
  }

  /** Stops the peer when the `signal` of its options aborts. Throws if it has aborted already. */
  followSignal(): void {
    const { signal } = this.#state.options
    signal?.throwIfAborted()
    this.#onAbort = () => void this.#deps.peer.stop()
    signal?.addEventListener('abort', this.#onAbort, { once: true })
  }

  /** Makes the node active again if it drained itself at its last stop. */
  async undoDrain(): Promise<void> {
    if (this.#state.known().draining !== true) return
    const [node, nodes] = [this.#deps.peer.id, this.#deps.nodesAsSelf]
    const done = async (): Promise<void> => {
      const { draining: _, ...rest } = this.#state.known() // the identity may have changed since the start
      await this.#state.identity.keep(rest)
    }
    this.#reactivator = new NodeReactivator({ node, nodes, clock: this.#state.clock, logger: this.#state.options.logger, done })
    await this.#reactivator.start()
  }

  stop(options: HostStopOptions, defaultMs = this.#state.ingress?.longestDrainMs ?? 30_000): Promise<void> {
    const { drain = false, timeoutMs = defaultMs, tasks, shutdownTimeoutMs } = options
    try {
      checkStop(options, this.#state.options.dir)
    } catch (error) {
      return Promise.reject(error)
    }
    if (this.#stopped === undefined && (drain || tasks !== undefined)) this.keepsContainers = tasks === 'keep'
    // `skein down` writes a marker file to ask that the containers stop too.
    if (this.#stopped === undefined && hasDownMarker(this.#state.dir)) this.keepsContainers = false
    this.#stopped ??=
      shutdownTimeoutMs === undefined
        ? this.#stop(drain, timeoutMs, undefined, options.timeoutMs)
        : this.#stopForHostShutdown(shutdownTimeoutMs)
    return this.#stopped
  }

  /**
   * Stops the peer because the host is shutting down, and stops its containers too. With `live-restore`, Docker would not stop
   * them, so they would never get their own stop signal.
   */
  async #stopForHostShutdown(timeoutMs: number): Promise<void> {
    const { clock, options, agent } = this.#state
    const node = this.#deps.peer.id
    const caller = this.#deps.caller
    const quorumGone = this.#quorumGone.signal
    const unfollow = this.#watchQuorumLoss()
    agent?.announceShutdown()
    await drainForShutdown({ node, caller, clock, random: systemRandom, logger: options.logger, quorumGone }, timeoutMs)
    unfollow?.()
    this.keepsContainers = false
    await this.#stop(false, lastConnectionsMs, undefined, lastConnectionsMs)
  }

  leave(options: LeaveOptions = {}): Promise<void> {
    this.#left ??= this.#leave(copyInput(options)).finally(() => {
      // After a rejection the peer still runs, and the app may try again.
      if (this.#leaving === undefined) this.#left = undefined
    })
    return this.#left
  }

  async #leave(options: LeaveOptions): Promise<void> {
    checkLeaveOptions(options)
    if (this.#stopped === undefined) await checkLeave(this.#deps.peer)
    if (this.#stopped !== undefined) {
      const message = `leave: this peer has stopped; remove it with skein node rm ${this.#deps.peer.name}`
      throw new SkeinError('ERR_SKEIN_STOPPED', message, { what: 'peer' })
    }
    const leaving: { blocker: unknown } = { blocker: 'the stop failed' }
    this.#leaving = leaving
    await this.stop({ drain: options.drain ?? false, timeoutMs: options.timeoutMs, tasks: 'stop' }, 30_000)
    if (leaving.blocker !== undefined) throw notRemoved(this.#deps.peer.name, leaving.blocker)
  }

  /** Keeps this manager voting while other stopping processes need a quorum to finish their work. */
  async keepQuorum(): Promise<void> {
    const { usableManager: manager, clock, pool, membership } = this.#state
    if (manager === undefined || this.failure !== undefined) return
    const isPresent = (node: string): boolean => pool?.link(node) !== undefined && membership?.member(node)?.state !== 'left'
    await keepQuorum({ manager, clock, ...this.#stopTimes, leavesForGood: this.#returnIntent === 'never', isPresent })
  }

  async stopRole(): Promise<void> {
    const { roles, clock } = this.#state
    await roles?.stop(this.#returnIntent)
    if (this.#leaving === undefined) return
    const [pool, managers] = [this.#state.thePool(), this.#state.managerAddresses()]
    this.#leaving.blocker = await removeOwnNode({ node: this.#deps.peer.id, clock, random: systemRandom, pool, managers })
  }

  async fail(error: unknown): Promise<void> {
    // Not a failure: the other managers refuse a manager that leaves for good before it has finished stopping.
    if (this.#state.stopping.signal.aborted && this.#state.usableSinceMs !== undefined) return await this.#stopped
    this.#state.options.logger.error({ error: messageOf(error) }, 'the peer failed and stops')
    this.settleContainersAfter(error)
    this.failure ??= error
    this.#stopped ??= this.#stop(false, 0, error, 0)
    await this.#stopped
  }

  /**
   * Decides whether containers outlive a fatal error. A removed node stops them: its tasks run elsewhere, and no peer would stop
   * them later. After a disk write failure they keep serving, and the next start takes them over.
   */
  settleContainersAfter(error: unknown): void {
    if (this.#stopped !== undefined) return
    if (isSkeinError(error, 'ERR_SKEIN_REMOVED')) this.keepsContainers = false
    if (this.#state.dir === undefined || !isSkeinError(error, 'ERR_SKEIN_STORAGE')) return
    this.keepsContainers = true
    this.#isUnableToWrite = true
  }

  /** @param workMs The time for the app's last work, jobs and cron runs. Undefined leaves each its own. */
  async #stop(drain: boolean, timeoutMs: number, failure: unknown, workMs: number | undefined): Promise<void> {
    const untilMs = this.#state.clock.now() + timeoutMs
    this.#stopTimes = { beganMs: this.#state.clock.now(), untilMs }
    // The platform may kill this process before its jobs finish, so a manager resigns as a voter first.
    const sessionAtResignation = failure === undefined && this.#state.manager?.resign() ? this.#state.agent?.session : undefined
    if (failure === undefined) this.#state.directory?.announceStop()
    const lastWork = this.#deps.holders.finishWork(workMs)
    const steps = new StalledSteps(this.#state.clock, this.#state.options.logger, () => this.#state.isDiskStalled)
    await steps.wait(this.#reactivator?.stop())
    const { signal: quorumGone } = this.#quorumGone
    const unfollow = this.#watchQuorumLoss()
    if (drain) {
      const [node, nodes] = [this.#deps.peer.id, this.#deps.nodesAsSelf]
      const draining = (): Promise<void> => steps.wait(this.#state.identity.keep({ ...this.#state.known(), draining: true }))
      await drainNode({
        node,
        nodes,
        clock: this.#state.clock,
        logger: this.#state.options.logger,
        timeoutMs,
        draining,
        quorumGone,
      })
    }
    // The app's last work may still call the services of this node.
    if (lastWork !== undefined) await lastWork
    if (this.#isUnableToWrite) await this.#state.ingress?.keepProxy()
    this.#state.ingress?.announceStop(Math.max(0, untilMs - this.#state.clock.now()))
    // Locks and duties are handed over first, while this peer can still make calls.
    await this.#deps.holders.stop(quorumGone)
    if (failure === undefined) await this.#state.usableManager?.offers.machineHub.close(quorumGone)
    this.#state.agent?.announceStop()
    // Transfer leadership before the tasks stop, so that the app's `onLeader` work can resume elsewhere.
    if (failure === undefined && (this.#deps.holders.hasLeaderWork || sessionAtResignation !== undefined))
      await handOverEarly(this.#state.manager, this.#state.agent, this.#state.clock, quorumGone, sessionAtResignation)
    if (this.#isUnableToWrite) await this.#state.gossip?.reportDiskError(messageOf(failure))
    this.#state.stopping.abort()
    if (this.#onAbort !== undefined) this.#state.options.signal?.removeEventListener('abort', this.#onAbort)
    await this.#deps.stopParts(steps)
    unfollow?.()
    this.hasEnded = true
    this.#ended.resolve(failure)
  }

  /**
   * Aborts `#quorumGone` once too few managers remain. Returns an unsubscribe function, or undefined if membership has not
   * started.
   */
  #watchQuorumLoss(): (() => void) | undefined {
    const membership = this.#state.membership
    if (membership === undefined) return undefined
    const voters = (): readonly string[] | undefined => this.#state.usableManager?.voters()
    const managers = (): readonly string[] => this.#state.managerAddresses().map((each) => each.node)
    return whenQuorumGone({ membership, voters, managers }, () => this.#quorumGone.abort())
  }

  /** The notice spreads while Raft stops, so managers that stop together do not hand leadership to each other. */
  announceLeave(): void {
    void this.#state.membership?.leave().catch(() => undefined) // stopping membership logs the error
  }

  /** Whether this node can return. A peer without a directory loses its identity when it stops. */
  get #returnIntent(): 'comes back' | 'never' {
    if (this.#leaving !== undefined) return 'never'
    return this.#state.dir === undefined && this.failure === undefined && this.#state.usableSinceMs !== undefined
      ? 'never'
      : 'comes back'
  }
}
