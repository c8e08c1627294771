/** Keeps connections to tasks between requests. They close when their task leaves, so a drain waits only for open requests. */
import type { Duplex } from 'node:stream'
import type { ProxyContext } from '../context.js'
import type { Connected } from '../dialer.js'

/** Shorter than the keep-alive time of common servers, from 2 s. A request fails if it meets the server's close. */
const idleMs = 1_000
const idlePerKindMax = 256

/** A connection from its first time in the pool until it closes. */
interface Kept extends Connected {
  readonly timer: NodeJS.Timeout
  /** The list that holds it while it is idle. */
  list: Kept[] | undefined
}

export class IdlePool {
  readonly #context: ProxyContext
  /** By task and kind, the newest last. */
  readonly #idle = new Map<string, Map<string, Kept[]>>()
  readonly #kept = new WeakMap<Duplex, Kept>()

  constructor(context: ProxyContext) {
    this.#context = context
    context.dialer.onLeave((task) => this.#closeTask(task))
  }

  /** @param kind Names the port and the sender. A sender keeps state on its connections. */
  take(task: string, kind: string): Duplex | undefined {
    const kept = this.#idle.get(task)?.get(kind)?.findLast(isUsable)
    return kept && this.#takeOut(kept)
  }

  keep({ task, stream }: Connected, kind: string): void {
    const { balancer } = this.#context
    const list = balancer.isOffered(task) ? this.#listOf(task, kind) : undefined
    if (list === undefined || list.length >= idlePerKindMax || !stream.readable || !stream.writable) {
      stream.destroy()
      return
    }
    const kept = this.#kept.get(stream) ?? this.#adopt(task, stream)
    kept.timer.refresh()
    kept.list = list
    list.push(kept)
    // The dialer counts a connection as load until it closes, but an idle connection is no load.
    balancer.count(task, -1)
  }

  #listOf(task: string, kind: string): Kept[] {
    if (!this.#idle.has(task)) this.#idle.set(task, new Map())
    const kinds = this.#idle.get(task) as Map<string, Kept[]>
    if (!kinds.has(kind)) kinds.set(kind, [])
    return kinds.get(kind) as Kept[]
  }

  #adopt(task: string, stream: Duplex): Kept {
    const timer = setTimeout(() => kept.list && this.#takeOut(kept).destroy(), idleMs).unref()
    const kept: Kept = { task, stream, timer, list: undefined }
    this.#kept.set(stream, kept)
    stream.on('close', () => {
      clearTimeout(timer)
      if (kept.list !== undefined) this.#takeOut(kept)
    })
    return kept
  }

  #takeOut(kept: Kept): Duplex {
    kept.list?.splice(kept.list.lastIndexOf(kept), 1)
    kept.list = undefined
    this.#context.balancer.count(kept.task, 1)
    return kept.stream
  }

  #closeTask(task: string): void {
    for (const kept of [...(this.#idle.get(task)?.values() ?? [])].flat()) this.#takeOut(kept).destroy()
    this.#idle.delete(task)
  }
}

function isUsable({ stream }: Kept): boolean {
  return stream.writable
}
