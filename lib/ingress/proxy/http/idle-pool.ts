/** Keeps connections to tasks between requests. They close when their task leaves, so a drain waits only for open requests. */
import type { Duplex } from 'node:stream'
import type { ProxyContext } from '../context.js'
import type { Connected } from '../dialer.js'

/** Shorter than the keep-alive time of common servers, from 2 s. A request fails if it meets the server's close. */
const idleMs = 1_000
const idlePerPortMax = 256
const endingEvents = ['data', 'end', 'close']

interface Idle {
  readonly stream: Duplex
  /** Takes the connection out of the pool. */
  take(): Duplex
}

export class IdlePool {
  readonly #context: ProxyContext
  /** By task and port, the newest last. */
  readonly #idle = new Map<string, Map<string, Idle[]>>()

  constructor(context: ProxyContext) {
    this.#context = context
    context.dialer.onLeave((task) => this.#closeTask(task))
  }

  take(task: string, port: string): Duplex | undefined {
    return this.#idle
      .get(task)
      ?.get(port)
      ?.findLast(({ stream }) => stream.writable)
      ?.take()
  }

  keep({ task, stream }: Connected, port: string): void {
    const { balancer } = this.#context
    const ports = this.#idle.get(task) ?? new Map<string, Idle[]>()
    const siblings = ports.get(port) ?? []
    if (!stream.readable || !stream.writable || !balancer.isOffered(task) || siblings.length >= idlePerPortMax) {
      stream.destroy()
      return
    }
    const close = (): Duplex => idle.take().destroy()
    const timer = setTimeout(close, idleMs).unref()
    const idle: Idle = {
      stream,
      take: () => {
        clearTimeout(timer)
        for (const event of endingEvents) stream.off(event, close)
        siblings.splice(siblings.lastIndexOf(idle), 1)
        balancer.count(task, 1)
        return stream
      },
    }
    for (const event of endingEvents) stream.on(event, close)
    stream.resume()
    // The dialer counts a connection as load until it closes, but an idle connection is no load.
    balancer.count(task, -1)
    siblings.push(idle)
    this.#idle.set(task, ports.set(port, siblings))
  }

  #closeTask(task: string): void {
    for (const idle of [...(this.#idle.get(task)?.values() ?? [])].flat()) idle.take().destroy()
    this.#idle.delete(task)
  }
}
