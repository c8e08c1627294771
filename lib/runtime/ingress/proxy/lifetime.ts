/**
 * Decides when the proxy process exits. Normally it exits with its peer. After `outlive`, it keeps serving the containers that a
 * stopped peer has left running, and listens on a Unix socket through which the next peer attaches to it.
 */
import { closeSync, existsSync, openSync } from 'node:fs'
import type { Server } from 'node:net'
import { type IpcPort, openChannel, type RemoteCall } from '../channel.js'
import { HandleCarrier } from '../handles.js'
import { SocketDir } from '../socket-dir.js'
import { SocketPort } from '../socket-port.js'
import { NodeProxy, type PeerCalls, type ProxyIdentity } from './node-proxy.js'
import { staysAlone } from './orphaned.js'
import { ignoreError } from './splice.js'

export interface ProxyGreeting {
  readonly cluster: string
  readonly node: string
  /** A peer keeps a proxy whose build equals its own, and replaces any other. */
  readonly build: string
  /** Nanoseconds on the host's monotonic clock. */
  readonly startedAt: bigint
  /** The proxy only finishes its connections. */
  readonly isRetired: boolean
}

/** A peer of a later release makes these calls too, so their names and arguments must stay. */
interface LifetimeCalls {
  /** From now on the proxy outlives its peer. */
  outlive(peerDir: string, build: string): Promise<void>
  greet(): ProxyGreeting
  /** The caller becomes the proxy's peer. */
  attach(): void
  /** Whether the proxy would go on if its peer left now. */
  wouldStay(): boolean
  /** Lets the connections finish as at a peer's stop, and ends the process. */
  end(): void
}

export type ProxyCalls = NodeProxy & LifetimeCalls

/**
 * How often a proxy without a peer checks for exited containers, whose addresses stay in use until then. No pid is reused within
 * this time.
 */
const checkIntervalMs = 500

export class ProxyLifetime {
  readonly #identity: ProxyIdentity
  readonly #proxy: NodeProxy
  readonly #startedAt = process.hrtime.bigint()
  #peer: RemoteCall<PeerCalls> | undefined
  #persistence: { readonly server: Server; readonly path: string; readonly build: string } | undefined
  /** Set while no peer is attached. */
  #alone: { readonly sinceMs: number; readonly hadContainers: boolean } | undefined
  #outliving: Promise<void> | undefined
  #isEnding = false

  constructor(identity: ProxyIdentity) {
    this.#identity = identity
    this.#proxy = new NodeProxy(identity, async (method, ...args) => {
      if (this.#peer === undefined) throw new Error('the peer of this node is away')
      return await this.#peer(method, ...args)
    })
  }

  start(parent: IpcPort): void {
    this.#peer = this.#serve(parent)
    // A terminal or a service manager signals all processes at once. The peer still needs the proxy to drain its tasks.
    for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => this.#peer ?? void this.#end())
  }

  #serve(port: IpcPort): RemoteCall<PeerCalls> {
    const own: LifetimeCalls = {
      outlive: (peerDir, build) => (this.#outliving ??= this.#outlive(peerDir, build)),
      greet: () => {
        const { cluster, node } = this.#identity
        return {
          cluster,
          node,
          build: this.#persistence?.build ?? '',
          startedAt: this.#startedAt,
          isRetired: this.#proxy.isRetired(),
        }
      },
      attach: () => {
        if (this.#isEnding) throw new Error('the proxy is exiting')
        this.#peer = peer
        this.#alone = undefined
        this.#proxy.peerReturned()
      },
      wouldStay: () => this.#persistence !== undefined && this.#stays(),
      end: () => void this.#end(),
    }
    const peer: RemoteCall<PeerCalls> = openChannel(port, (method) => (Object.hasOwn(own, method) ? own : this.#proxy))
    port.on('disconnect', () => {
      if (this.#peer !== peer) return
      if (this.#persistence === undefined) process.exit()
      this.#peer = undefined
      this.#alone = { sinceMs: performance.now(), hadContainers: this.#proxy.countContainers() > 0 }
      this.#check()
    })
    return peer
  }

  async #outlive(peerDir: string, build: string): Promise<void> {
    const dir = SocketDir.make(peerDir)
    const path = dir.socketOf(process.pid)
    const server = await dir.listen(path)
    server.on('error', ignoreError).on('connection', (socket) => this.#serve(new SocketPort(HandleCarrier.over(socket))))
    this.#persistence = { server, path, build }
    this.#proxy.prepareToOutlive()
    setInterval(() => this.#check(), checkIntervalMs)
    // Replace stderr with /dev/null. Otherwise the proxy would hold the peer's pipe open after the peer has exited.
    closeSync(2)
    openSync('/dev/null', 'w')
    process.once('uncaughtException', (error) => {
      this.#peer?.('warn', { error: error.stack }, 'the proxy failed').catch(ignoreError)
      setImmediate(() => this.#exit(1))
    })
  }

  #check(): void {
    // A proxy that was replaced exits once its last connection has closed.
    if (this.#proxy.isDone()) void this.#end()
    if (this.#alone === undefined || this.#isEnding) return
    // Without a peer, the proxy itself drops the tasks that have exited, and closes the public ports behind which no task is
    // reachable.
    this.#proxy.forgetEnded()
    this.#proxy.closeDeadPorts(performance.now() - this.#alone.sinceMs)
    // Without its socket no peer can ever reach this proxy again, and its ports would block the next cluster.
    if (!this.#stays() || !existsSync(this.#persistence?.path ?? '')) void this.#end()
  }

  /**
   * A proxy without a peer runs as long as a container of its node does. On a node that only forwards to other nodes, it runs for
   * as long as the cluster waits for a peer to restart.
   */
  #stays(): boolean {
    const { sinceMs = performance.now(), hadContainers = false } = this.#alone ?? {}
    return staysAlone({
      containers: this.#proxy.countContainers(),
      hadContainers,
      servesOtherNodes: this.#proxy.servesOtherNodes(),
      aloneMs: performance.now() - sinceMs,
    })
  }

  /** The socket stays until the exit, so that `skein down` and a starting peer can wait for it. */
  async #end(): Promise<void> {
    if (this.#isEnding) return
    this.#isEnding = true
    if (this.#peer === undefined) this.#proxy.forgetEnded()
    await this.#proxy.finish()
    // An exit while the socket is being opened would leave its file behind.
    await this.#outliving?.catch(ignoreError)
    this.#exit(0)
  }

  #exit(code: number): void {
    this.#persistence?.server.close()
    process.exit(code)
  }
}
