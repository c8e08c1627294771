/**
 * Finds out whether one of the app's handlers waits for itself, as with `await worker.stop()` inside a job.
 *
 * V8's async stack trace lists the functions that await the running one, and costs nothing until it is read. The trace ends at
 * a promise with several consumers, so callers still need their time limits.
 */

import { randomUUID } from 'node:crypto'
import { setImmediate } from '../timers.js'
import { warnProcess } from '../user-code.js'

/** The running calls of one handler. */
export class HandlerGroup {
  /** The name of `run` in stack traces. It is random, because a bundler may load two copies of this module. */
  readonly frame = `skein_${randomUUID().slice(-12)}`
  /** Resolves when each running call awaits the stop of its peer or client. More time would not help those calls. */
  readonly deadlocked = Promise.withResolvers<void>()
  #running = 0
  readonly #waiting: (() => void)[] = []

  constructor() {
    Object.defineProperty(this.run, 'name', { value: this.frame })
  }

  readonly run = async <T>(handler: () => T): Promise<Awaited<T>> => {
    this.#running++
    try {
      return await handler()
    } finally {
      this.#running--
      this.#releaseWaiting()
    }
  }

  get isRunning(): boolean {
    return this.#running > 0
  }

  /** Called from inside a running handler call. Resolves when every other call has ended, or is also waiting here. */
  othersEnded(): Promise<void> {
    return new Promise((resolve) => {
      this.#waiting.push(resolve)
      this.#releaseWaiting()
    })
  }

  #releaseWaiting(): void {
    if (this.#waiting.length >= this.#running) for (const resolve of this.#waiting.splice(0)) resolve()
  }
}

/**
 * Waits for `stopping`, a shutdown that itself waits for the handlers in `groups`. If the caller is one of those handlers, that
 * would deadlock. It then waits only for the other calls of its group, and the shutdown continues in the background.
 */
export async function awaitStop(stopping: Promise<unknown>, groups: readonly HandlerGroup[]): Promise<void> {
  if (!groups.some(({ isRunning }) => isRunning)) return void (await stopping)
  stopping.catch(() => {}) // thrown below
  const caller = await awaitingGroup(groups)
  await (caller === undefined ? stopping : Promise.race([stopping, caller.othersEnded()]))
}

/**
 * Waits until a peer or client has stopped completely, because the app may exit next. If the caller is one of the handlers that
 * the shutdown waits for, this warns and resolves the group's `deadlocked`, so that the shutdown stops waiting for it.
 */
export async function awaitHostStop(stopping: Promise<unknown>, groups: readonly HandlerGroup[]): Promise<void> {
  stopping.catch(() => {}) // thrown below
  const caller = groups.some(({ isRunning }) => isRunning) ? await awaitingGroup(groups) : undefined
  if (caller !== undefined) {
    warnProcess(
      'a handler awaits the stop of its own peer or client, so its work counts as interrupted; call stop() without await',
    )
    // The results of the other calls are recorded first.
    void caller.othersEnded().then(setImmediate).then(caller.deadlocked.resolve)
  }
  await stopping
}

/** The outermost of these groups whose handler awaits this call. */
export async function awaitingGroup(groups: readonly HandlerGroup[]): Promise<HandlerGroup | undefined> {
  // Yield first, so that the callers reach their `await` and appear in the async stack trace.
  await setImmediate()
  return awaitingFunctions()
    .flatMap((name) => groups.filter(({ frame }) => frame === name))
    .at(-1)
}

/** Cuts the stack of a handler's error where skein's own frames begin. A synchronous call has one more of those. */
export function handlerStack(stack: string): string {
  const lines = stack.split('\n')
  const at = lines.findLastIndex((line) => /^ +at .*\bskein_[0-9a-f]{12}\b/.test(line))
  return at < 0 ? stack : lines.slice(0, lines[at]?.includes(' async ') ? at : at - 1).join('\n')
}

function awaitingFunctions(): readonly unknown[] {
  const settings = {
    stackTraceLimit: 200,
    prepareStackTrace: (_error: Error, frames: NodeJS.CallSite[]) => frames.map((frame) => frame.getFunctionName()),
  }
  const before = Object.keys(settings).map((key) => [key, Reflect.get(Error, key)] as const)
  // Unlike an assignment, Reflect.set does not throw under --frozen-intrinsics.
  for (const [key, value] of Object.entries(settings)) Reflect.set(Error, key, value)
  const { stack } = new Error()
  for (const [key, value] of before) Reflect.set(Error, key, value)
  return Array.isArray(stack) ? stack : []
}
