/**
 * Supervises the processes of the node's proxy: starts one, restarts it after a crash, and ends it.
 *
 * With `keepTasks` the proxy outlives the peer, and the next peer adopts it, or replaces it if its build differs or its libraries
 * were updated. A replaced proxy is retired: it only finishes its open connections.
 */

import type { Clock } from '../../../base/clock.js'
import { messageOf } from '../../../base/errors.js'
import type { Logger } from '../../../base/logger.js'
import { pause } from '../../../base/pause.js'
import { type ClosedPort, everyPort } from '../../../model/traffic/closed-port.js'
import { type FoundProxy, findProxies } from '../find-proxies.js'
import type { NodeProxy, PeerCalls, ProxyIdentity, ProxyMetrics, ProxyState } from '../proxy/node-proxy.js'
import { SocketDir } from '../socket-dir.js'
import { buildOf, hasDeletedLibraries, type StartedProxy, startProxy } from '../start-proxy.js'
import { takeOver } from './take-over.js'
import { watchProxy } from './watchdog.js'

export interface SupervisorDeps {
  readonly identity: ProxyIdentity
  /** The peer's directory. */
  readonly dir: string | undefined
  /** Whether the peer's current shutdown leaves the containers running. */
  keepsContainers(): boolean
  readonly options: { readonly keepTasks: boolean; readonly logger: Logger }
  readonly clock: Clock
}

/** The proxy's calls to the peer that do not depend on which proxy is in charge. */
export type StateCalls = Omit<PeerCalls, 'inherit' | 'report'>

/** The owner of the state that the proxies serve. */
export interface ProxyOwner {
  readonly peerCalls: StateCalls
  /** Sends the whole state to all proxies. */
  sendState(): void
  /** Takes over the state of a proxy that has outlived an earlier peer. */
  adoptState(state: ProxyState): void
  longestDrainMs(): number
}

/** The timeout for most calls to the proxy. If the check of a task's published ports takes longer, the task starts without it. */
export const callTimeoutMs = 10_000
/** The pause before a crashed proxy is started again. It keeps a proxy that cannot start from using a whole core. */
const restartMs = 500
/** A proxy that takes longer to respond counts as not serving. Balancers commonly give a check 2 s or more. */
export const servingMs = 1_500
/** Covers the start of a proxy and a wait for the lock of iptables. After this time the old proxy gives up its ports anyway. */
const takeOverMs = 40_000

export class ProxySupervisor {
  /** Includes proxies that are no longer needed and only finish their connections. */
  readonly all = new Set<StartedProxy>()
  /** The proxy that is in charge. */
  current: StartedProxy | undefined
  metrics: ProxyMetrics = {}
  closedPorts: readonly ClosedPort[] | undefined
  /** No proxy starts once this is set. */
  isStopping = false
  readonly #deps: SupervisorDeps
  readonly #owner: ProxyOwner
  /** Aborts when a stopping peer may not wait for connections any longer. */
  readonly #overdue = new AbortController()
  /** Set if this peer's proxies outlive it. The next peer keeps a proxy only if `build` equals its own. */
  #persistence: { readonly dir: string; readonly build: string } | undefined

  constructor(deps: SupervisorDeps, owner: ProxyOwner) {
    this.#deps = deps
    this.#owner = owner
  }

  get overdue(): AbortSignal {
    return this.#overdue.signal
  }

  /** Takes charge of the proxies that an earlier peer has left. */
  async adoptEarlier(): Promise<void> {
    const { dir, identity, options } = this.#deps
    const build = options.keepTasks ? buildOf(identity) : undefined
    if (dir !== undefined && build !== undefined) this.#persistence = { dir, build }
    const sockets = dir === undefined ? undefined : SocketDir.open(dir)
    try {
      if (sockets !== undefined) await this.#adopt(sockets)
    } finally {
      sockets?.close()
    }
  }

  /** Starts a proxy, unless one is in charge or the peer stops. */
  start(): void {
    if (this.current !== undefined || this.isStopping) return
    const proxy = this.#spawn()
    this.metrics = {}
    this.current = proxy
    this.#owner.sendState()
    void this.#makePersistent(proxy)
  }

  /** Updates all proxies that run. Errors are only logged, because a new proxy receives the whole state. */
  send<Name extends keyof NodeProxy>(method: Name, ...args: Parameters<NodeProxy[Name]>): void {
    for (const proxy of this.all)
      proxy.call(method, ...(args as never)).catch((error: unknown) => {
        this.#deps.options.logger.debug({ method, error: messageOf(error) }, 'could not update the proxy')
      })
  }

  /** Ends the proxy in charge, once its connections have finished. */
  endCurrent(): void {
    if (this.current !== undefined) void this.#end(this.current)
    this.current = undefined
  }

  /** Lets the proxy outlive this peer, if it serves containers. */
  async keep(): Promise<void> {
    const [{ dir, identity }, proxy] = [this.#deps, this.current]
    if (this.#persistence !== undefined || dir === undefined || proxy === undefined) return
    const build = buildOf(identity)
    if (build === undefined || !(await this.withTimeout(callTimeoutMs, proxy.call('countContainers')))) return
    this.#persistence = { dir, build }
    await this.#makePersistent(proxy)
  }

  /** Starts no more proxies, and limits all waits for a proxy to `timeoutMs` from now. */
  announceStop(timeoutMs: number): void {
    this.isStopping = true
    if (this.all.size === 0) return
    if (!this.#isKeeping) this.send('stopListening')
    void pause(this.#deps.clock, Math.min(timeoutMs, this.#owner.longestDrainMs()), this.#overdue.signal).then(() =>
      this.#overdue.abort(),
    )
  }

  /** Ends all proxies, or leaves them running if they are to outlive the peer. Set `isStopping` first. */
  async stop(): Promise<void> {
    const proxy = this.current
    this.current = undefined
    // A proxy that does not respond in time decides by itself, once the peer has left.
    const stays =
      this.#isKeeping && (proxy === undefined || (await this.withTimeout(callTimeoutMs, proxy.call('wouldStay'))) !== false)
    if (stays) for (const each of this.all) each.leave()
    else await Promise.all([...this.all].map((each) => this.#end(each)))
    await Promise.all([...this.all].map(({ ended }) => ended))
  }

  /** Ends all waits for a proxy's response. */
  endWaits(): void {
    this.#overdue.abort()
  }

  /** The proxy's response. Undefined if the proxy ends, the time is up or the signal aborts: no caller may hang on the proxy. */
  async withTimeout<T>(timeoutMs: number, response: Promise<T>, signal?: AbortSignal): Promise<T | undefined> {
    const over = new AbortController()
    const aborted = AbortSignal.any([over.signal, this.#overdue.signal, ...(signal ? [signal] : [])])
    try {
      return await Promise.race([
        response.catch(() => undefined),
        pause(this.#deps.clock, timeoutMs, aborted).then(() => undefined),
      ])
    } finally {
      over.abort()
    }
  }

  get #isKeeping(): boolean {
    return this.#persistence !== undefined && this.#deps.keepsContainers()
  }

  async #adopt(sockets: SocketDir): Promise<void> {
    const { identity } = this.#deps
    let current: FoundProxy | undefined
    for (const proxy of await findProxies(sockets, (pid) => this.#peerCalls(() => pid === this.current?.pid))) {
      const { cluster, node, isRetired } = proxy.greeting
      const isOurs = cluster === identity.cluster && node === identity.node
      const state = isOurs
        ? await this.withTimeout(
            callTimeoutMs,
            proxy.call('attach').then(() => proxy.call('state')),
          )
        : undefined
      if (state === undefined) {
        // The proxy belongs to another node, or is already exiting. Its ports close at once, and its connections need no peer.
        await this.withTimeout(
          servingMs,
          proxy.call('end').then(() => proxy.ended),
        )
        proxy.leave()
        continue
      }
      this.#watch(proxy)
      if (isRetired || current !== undefined) {
        await this.withTimeout(callTimeoutMs, proxy.call('retire'))
        continue
      }
      current = proxy
      this.#owner.adoptState(state)
    }
    if (current === undefined) return
    const isOutdated = current.greeting.build !== this.#persistence?.build || hasDeletedLibraries(current.pid)
    if (isOutdated && (await this.#replace(current, sockets))) return
    this.current = current
    this.#owner.sendState()
  }

  /** Resolves with false if the new proxy cannot start. The old one then stays in charge. */
  async #replace(old: StartedProxy, sockets: SocketDir): Promise<boolean> {
    const { logger } = this.#deps.options
    const next = this.#spawn()
    // The call only tests that the new proxy responds.
    if ((await this.withTimeout(takeOverMs, next.call('isRetired'))) === undefined) {
      logger.warn({}, 'the proxy of this build does not start, so the earlier proxy keeps running')
      next.kill()
      return false
    }
    this.current = next
    const outcome = takeOver(old, next, sockets, () => this.#owner.sendState()).then(() => null, messageOf)
    const failure = await this.withTimeout(takeOverMs, outcome)
    if (failure !== null) {
      logger.warn({ why: failure ?? 'no response' }, 'the new proxy could not take over the listeners, and opens them anew')
      this.#owner.sendState()
      void this.withTimeout(takeOverMs, next.call('tookOver'))
    }
    await this.#makePersistent(next)
    await this.withTimeout(callTimeoutMs, old.call('retire'))
    return true
  }

  #spawn(): StartedProxy {
    const peer = this.#peerCalls(() => proxy === this.current)
    const proxy: StartedProxy = startProxy(this.#deps.identity, peer, { isKept: this.#persistence !== undefined })
    this.#watch(proxy, { isStarting: true })
    return proxy
  }

  /**
   * Lets the proxy survive this peer. Call it only once the proxy has the whole state, because from then on the next peer can
   * adopt it.
   */
  async #makePersistent(proxy: StartedProxy): Promise<void> {
    if (this.#persistence === undefined) return
    const outliving = proxy.call('outlive', this.#persistence.dir, this.#persistence.build)
    const why = await this.withTimeout(
      callTimeoutMs,
      outliving.then(() => undefined, messageOf),
    )
    // The peer may have ended the proxy as unused meanwhile, which is no failure.
    if (why !== undefined && proxy === this.current)
      this.#deps.options.logger.warn({ why }, 'the proxy will not outlive this peer')
  }

  #watch(proxy: StartedProxy, { isStarting = false } = {}): void {
    this.all.add(proxy)
    let frozen: string | undefined
    void proxy.ended.then((reason) => this.#proxyEnded(proxy, frozen ?? reason))
    const kill = (): void => {
      frozen = 'it no longer responded, so the peer killed it'
      proxy.kill()
    }
    const reported = (closed: readonly ClosedPort[] | undefined): void => {
      if (proxy === this.current) this.closedPorts = closed
    }
    watchProxy(proxy, this.#deps.clock, kill, reported, { isStarting })
  }

  #peerCalls(isCurrent: () => boolean): PeerCalls {
    return {
      ...this.#owner.peerCalls,
      inherit: async (key, handle) => {
        const proxy = this.current
        try {
          await proxy?.call('inherit', key, handle)
        } finally {
          if (proxy === undefined || proxy.pid !== undefined) handle.close() // another process has its own copy
        }
      },
      report: (metrics) => {
        if (isCurrent()) this.metrics = metrics // a retired proxy may still be finishing its connections
      },
    }
  }

  async #proxyEnded(proxy: StartedProxy, why: string): Promise<void> {
    this.all.delete(proxy)
    if (this.all.size === 0) this.metrics = {}
    if (proxy !== this.current) return
    this.current = undefined
    this.closedPorts = [{ name: everyPort, why: "its proxy has exited; the peer's log says why", isIntended: false }]
    this.#deps.options.logger.warn({ why }, 'the proxy exited unexpectedly and is being restarted')
    await pause(this.#deps.clock, restartMs, this.#overdue.signal)
    this.start()
  }

  async #end(proxy: StartedProxy): Promise<void> {
    // A proxy without a pid runs inside this process.
    const finished = proxy.pid === undefined ? proxy.call('finish') : proxy.call('end').then(() => proxy.ended)
    await this.withTimeout<unknown>(this.#owner.longestDrainMs(), finished)
    proxy.kill()
  }
}
