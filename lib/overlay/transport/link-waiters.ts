/**
 * Holds the calls that wait for a connection to another node, so that a brief reconnect does not fail them. Both the wait and
 * the number of calls are limited, because the node may never return.
 */
import { abortable } from '../../base/async/abort.js'
import { SkeinError } from '../../base/errors.js'
import { stallTolerantTimeout } from './lateness.js'
import type { Link } from './link.js'
import type { ResolvedLinkOptions } from './options.js'

/** Calls that may wait for one link to come up. */
const waitersMax = 1024

export class LinkWaiters {
  readonly #clock: ResolvedLinkOptions['clock']
  readonly #waiting = new Map<string, Set<PromiseWithResolvers<Link>>>()

  constructor(clock: ResolvedLinkOptions['clock']) {
    this.#clock = clock
  }

  async wait(node: string, signal: AbortSignal | undefined, deadlineMs: number): Promise<Link> {
    const waiters = this.#waiting.get(node) ?? new Set()
    if (waiters.size >= waitersMax)
      throw new SkeinError('ERR_SKEIN_BUSY', `${waitersMax} calls wait for a connection to ${node}`, { limit: 'waiting calls' })
    const waiter = Promise.withResolvers<Link>()
    waiters.add(waiter)
    this.#waiting.set(node, waiters)
    const cancel = stallTolerantTimeout(this.#clock, deadlineMs, () => waiter.reject(noLinkTo(node)))
    try {
      return await (signal === undefined ? waiter.promise : abortable(waiter.promise, signal, `call to ${node}`))
    } finally {
      cancel()
      waiters.delete(waiter)
    }
  }

  resolve(node: string, link: Link): void {
    for (const waiter of this.#waiting.get(node) ?? []) waiter.resolve(link)
    this.#waiting.delete(node)
  }

  /** Fails the calls that wait for a node which will not be redialled. */
  forget(node: string): void {
    if (this.#waiting.has(node)) this.#failWaiters(node, noLinkTo(node))
  }

  rejectAll(makeError: () => SkeinError): void {
    for (const node of [...this.#waiting.keys()]) this.#failWaiters(node, makeError())
  }

  #failWaiters(node: string, error: SkeinError): void {
    for (const waiter of this.#waiting.get(node) ?? []) waiter.reject(error)
    this.#waiting.delete(node)
  }
}

export function noLinkTo(node: string): SkeinError {
  return new SkeinError('ERR_SKEIN_UNREACHABLE', `there is no connection to ${node}`, { address: node })
}
