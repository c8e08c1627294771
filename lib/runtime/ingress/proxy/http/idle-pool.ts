/**
 * The HTTP proxy's keep-alive pool of connections to tasks. A task's idle connections close as soon as it must get no more
 * requests, so that a drain waits only for open requests.
 */
import type { Duplex } from 'node:stream'
import type { ProxyContext } from '../context.js'
import type { DialedTask } from '../dialer.js'

/** Shorter than the keep-alive time of common servers, from 2 s. A request fails if it meets the server's close. */
const idleMs = 1_000
const idlePerKindMax = 256

/** A connection from its first time in the pool until it closes. */
interface PooledConnection extends DialedTask {
  readonly timer: NodeJS.Timeout
  /** The list that holds it while it is idle. */
  list: PooledConnection[] | undefined
}

export class IdlePool {
  readonly #context: ProxyContext
  /** By task and kind, the newest last. */
  readonly #idle = new Map<string, Map<string, PooledConnection[]>>()
  readonly #pooled = new WeakMap<Duplex, PooledConnection>()

  constructor(context: ProxyContext) {
    this.#context = context
    context.dialer.onLeave((task) => this.#closeTask(task))
  }

  /**
   * @param kind Identifies the port and the HTTP client (undici, node or h2c), since each client keeps state on its connections.
   */
  take(task: string, kind: string): Duplex | undefined {
    const pooled = this.#idle.get(task)?.get(kind)?.findLast(isUsable)
    return pooled && this.#takeOut(pooled)
  }

  keep({ task, stream }: DialedTask, kind: string): void {
    const { balancer } = this.#context
    // `isOffered` is false for a task that must get no new requests.
    const list = balancer.isOffered(task) ? this.#listOf(task, kind) : undefined
    if (list === undefined || list.length >= idlePerKindMax || !stream.readable || !stream.writable) {
      stream.destroy()
      return
    }
    const pooled = this.#pooled.get(stream) ?? this.#adopt(task, stream)
    pooled.timer.refresh()
    pooled.list = list
    list.push(pooled)
    // The dialer counts a connection as load until it closes, but an idle connection is no load.
    balancer.count(task, -1)
  }

  #listOf(task: string, kind: string): PooledConnection[] {
    if (!this.#idle.has(task)) this.#idle.set(task, new Map())
    const kinds = this.#idle.get(task) as Map<string, PooledConnection[]>
    if (!kinds.has(kind)) kinds.set(kind, [])
    return kinds.get(kind) as PooledConnection[]
  }

  #adopt(task: string, stream: Duplex): PooledConnection {
    const timer = setTimeout(() => pooled.list && this.#takeOut(pooled).destroy(), idleMs).unref()
    const pooled: PooledConnection = { task, stream, timer, list: undefined }
    this.#pooled.set(stream, pooled)
    stream.on('close', () => {
      clearTimeout(timer)
      if (pooled.list !== undefined) this.#takeOut(pooled)
    })
    return pooled
  }

  #takeOut(pooled: PooledConnection): Duplex {
    pooled.list?.splice(pooled.list.lastIndexOf(pooled), 1)
    pooled.list = undefined
    this.#context.balancer.count(pooled.task, 1)
    return pooled.stream
  }

  #closeTask(task: string): void {
    for (const pooled of [...(this.#idle.get(task)?.values() ?? [])].flat()) this.#takeOut(pooled).destroy()
    this.#idle.delete(task)
  }
}

function isUsable({ stream }: PooledConnection): boolean {
  return stream.writable
}
