/**
 * Replaces the global clocks, `Math.random`, timers and console output while the grader runs a student's Raft, so that a run
 * depends only on its seed. This is not a security sandbox.
 */
import { syncBuiltinESMExports } from 'node:module'
import timers from 'node:timers'
import { promiseHooks } from 'node:v8'
import type { RuleViolation } from './report.js'

/** Implements the replaced globals for the student code that is currently running. */
export interface GlobalsProvider {
  readonly nowMs: number
  random(): number
  setTimer(callback: () => void, delayMs: unknown, kind: 'once' | 'repeating'): unknown
  clearTimer(timer: unknown): void
  print(values: readonly unknown[]): void
  madePromise(): void
  reject(violation: RuleViolation): never
}

/** Not 0, so that code may use 0 for "never". */
const epochMs = Date.UTC(2014, 5, 19)
const printers = ['log', 'info', 'debug', 'warn', 'error', 'trace', 'dir', 'table'] as const
const timerFunctions = ['setTimeout', 'setInterval', 'setImmediate', 'clearTimeout', 'clearInterval', 'clearImmediate'] as const

let running: GlobalsProvider | undefined

export function runningNow(): GlobalsProvider | undefined {
  return running
}

export function setRunning(runtime: GlobalsProvider | undefined): void {
  running = runtime
}

/** `outside` serves the top level of the student's file. Returns a function that restores the globals. */
export function replaceGlobals(outside: GlobalsProvider): () => void {
  const undo: (() => void)[] = []
  const replace = (owner: object, name: string, value: unknown): void => {
    const original: unknown = Reflect.get(owner, name)
    Reflect.set(owner, name, value)
    undo.push(() => Reflect.set(owner, name, original))
  }
  const runtime = (): GlobalsProvider => running ?? outside
  type Callback = (...values: unknown[]) => void
  const timer =
    (kind: 'once' | 'repeating') =>
    (callback: Callback, delayMs?: unknown, ...values: unknown[]): unknown =>
      runtime().setTimer(() => callback(...values), delayMs, kind)
  const soon = (callback: Callback, ...values: unknown[]): unknown => timer('once')(callback, 0, ...values)
  const write = (text: unknown): boolean => {
    runtime().print([String(text).replace(/\n$/, '')])
    return true
  }
  const nextTick = process.nextTick.bind(process)

  for (const stream of [process.stdout, process.stderr]) replace(stream, 'write', write)
  for (const name of printers) replace(console, name, (...values: unknown[]) => runtime().print(values))
  replace(globalThis, 'setTimeout', timer('once'))
  replace(globalThis, 'setInterval', timer('repeating'))
  for (const name of ['setImmediate', 'queueMicrotask']) replace(globalThis, name, soon)
  for (const name of ['clearTimeout', 'clearInterval', 'clearImmediate'])
    replace(globalThis, name, (handle: unknown) => runtime().clearTimer(handle))
  // Patch `node:timers` too, because editors often auto-import from it.
  for (const name of timerFunctions) replace(timers, name, globalThis[name])
  syncBuiltinESMExports()
  // Node's own code needs the real one while it loads the file.
  replace(process, 'nextTick', (callback: Callback, ...values: unknown[]) => (running ? soon : nextTick)(callback, ...values))
  replace(process, 'exit', () => runtime().reject({ property: 'exit', message: 'calls process.exit()' }))
  replace(Math, 'random', () => runtime().random())
  replace(performance, 'now', () => runtime().nowMs)
  replace(Date, 'now', () => epochMs + runtime().nowMs)
  const construct = (real: DateConstructor, values: unknown[]): object =>
    Reflect.construct(real, values.length === 0 ? [Date.now()] : values) as Date
  replace(globalThis, 'Date', new Proxy(Date, { construct }))
  undo.push(promiseHooks.onInit(() => running?.madePromise()) as () => void)
  return () => {
    for (const each of undo.reverse()) each()
    syncBuiltinESMExports()
  }
}
