/**
 * Connection draining in the proxy: waits for open connections before a task or this node stops, at most for the service's drain
 * time. A passage is a request or connection that passes through this proxy.
 *
 * A drain during which new clients cannot be served is an outage. Unless the service sets its own drain time, an outage is kept
 * short: `waitsFor` ignores idle and never-ending connections, and `closesStreams` soon closes WebSockets and event streams.
 */
import type { ProxiedConnection, ProxyContext } from './context.js'
import { type ConnectionActivity, type ConnectionDrain, closesStreams, waitsFor } from './drain-rules.js'
import type { LocalTask } from './local-tasks.js'
import { activityOf } from './splice.js'

/** A drain notices an idle connection at most this much later. Each check visits all its connections. */
const checkIntervalMs = 100

/** The connections that the kernel forwards straight to a container of this node, bypassing the proxy. */
export interface DirectConnections {
  /** Resolves when new connections to the task go through the proxy instead. */
  closeDirect(task: string): Promise<void>
  /** Undefined if there is none. */
  directActivityOf(task: string): Promise<ConnectionActivity | undefined>
}

export class ConnectionDrainer {
  readonly #context: ProxyContext
  readonly #closeStreamsEverywhere: (task: string) => void
  readonly #direct: DirectConnections
  #stoppingSinceMs: number | undefined
  #closer: NodeJS.Timeout | undefined

  /** @param closeStreamsEverywhere Makes every node, this one too, call `closeStreamsTo`. */
  constructor(context: ProxyContext, direct: DirectConnections, closeStreamsEverywhere: (task: string) => void) {
    this.#context = context
    this.#direct = direct
    this.#closeStreamsEverywhere = closeStreamsEverywhere
  }

  /** Refuses new connections to the task at once. Resolves when the task may get its stop signal. */
  async ofTask(id: string): Promise<void> {
    const task = this.#context.local.remove(id)
    if (task === undefined) return
    const beganMs = performance.now()
    await this.#direct.closeDirect(id)
    for (;;) {
      const direct = await this.#direct.directActivityOf(id)
      if (task.open.size === 0 && direct === undefined) return
      const isOutage = this.#stoppingSinceMs !== undefined || !this.#hasSubstitute(id, task)
      const drain = { drainMs: task.drainMs, isOutage, elapsedMs: performance.now() - beganMs }
      if (closesStreams(drain)) this.#closeStreamsEverywhere(id)
      const isProxiedBusy = task.open.all().some(({ carries, socket }) => waitsFor(drain, carries, activityOf(socket)))
      // Direct connections count as sessions, such as those of a database pool, which never end by themselves.
      if (!isProxiedBusy && (direct === undefined || !waitsFor(drain, 'session', direct))) return
      await task.open.emptied(checkIntervalMs)
    }
  }

  /** The node's ports are closed, so the drain of all connections through this node begins. */
  beginStop(): void {
    this.#stoppingSinceMs ??= performance.now()
    this.#closer ??= setInterval(() => {
      for (const passage of this.#context.passages.all()) if (closesStreams(this.#drainOf(passage))) passage.stream?.close()
    }, checkIntervalMs).unref()
  }

  /** Resolves when the proxy may end. */
  async ofNode(): Promise<void> {
    const { passages, local } = this.#context
    this.beginStop()
    while (passages.all().some((passage) => this.#delaysNode(passage))) {
      // These tasks are containers that outlive the peer.
      for (const [id, task] of local.all) if (closesStreams(this.#stopDrain(task.drainMs))) this.#closeStreamsEverywhere(id)
      await passages.emptied(checkIntervalMs)
    }
  }

  /** Closes the upgraded connections and event streams that this node passes to the task. */
  closeStreamsTo(task: string): void {
    for (const { stream } of this.#context.passages.all()) if (stream?.task === task) stream.close()
  }

  stop(): void {
    clearInterval(this.#closer)
  }

  /** Whether another task can serve this task's clients. None can for a port in host mode. */
  #hasSubstitute(id: string, { service, ports }: LocalTask): boolean {
    const { catalog, balancer } = this.#context
    if (ports.some(({ published }) => published !== undefined)) return false
    return catalog
      .ready(service)
      .some(
        (other) => other.id !== id && !other.isFailing && balancer.isOffered(other.id) && !balancer.silentNodes.has(other.node),
      )
  }

  /**
   * The proxy's exit cuts a connection, which a task's stop signal does not. So idle time counts only from the start of the
   * shutdown.
   */
  #delaysNode(passage: ProxiedConnection): boolean {
    const drain = this.#drainOf(passage)
    const { silentMs, exchangeMs } = activityOf(passage.socket)
    return waitsFor(drain, passage.carries, { silentMs: Math.min(silentMs, drain.elapsedMs), exchangeMs })
  }

  #drainOf({ service }: ProxiedConnection): ConnectionDrain {
    return this.#stopDrain((this.#context.catalog.service(service?.id ?? '') ?? service)?.drainMs)
  }

  #stopDrain(drainMs: number | undefined): ConnectionDrain {
    const nowMs = performance.now()
    return { drainMs, isOutage: true, elapsedMs: nowMs - (this.#stoppingSinceMs ?? nowMs) }
  }
}
