/**
 * The harness that tests how skein handles bugs in an app's callbacks. It runs a matrix in virtual time: a row is one public
 * callback, a column is a common JavaScript mistake, and a cell is the subtest that combines them. Each cell classifies what
 * happened, and compares that with the row's expected outcome.
 */
import type { Test } from 'tap'
import { messageOf } from '../../../lib/base/errors.js'
import { type Logger, silentLogger } from '../../../lib/base/logger.js'
import { logLine } from '../../../lib/base/loggers.js'
import { settlesWithin } from '../../../lib/base/pause.js'
import type { Peer, PeerOptions } from '../../../lib/index.js'
import { clock, createPeer, pass } from '../support.js'

const bug = new Error('a bug in the app')
const textless: unknown = Object.create(null)
const raise = (thrown: unknown): never => {
  throw thrown
}
/** Replaces the result, once the correct callback has done its work. */
const returning = (value: unknown) => (call: () => unknown) => {
  const result = call()
  return result instanceof Promise ? result.then(() => value) : value
}

/** The columns. `call` invokes the correct callback, which is synchronous wherever possible. */
const mistakes = {
  correct: (call) => call(),
  async: async (call) => await call(),
  throws: () => raise(bug),
  rejects: async () => raise(bug),
  nonError: () => raise(textless),
  nothing: returning(undefined),
  wrongType: returning(7.5),
  late: (call) => pass(2_000).then(call),
  never: (_call, { hang }) => hang,
  async stops(call, { stop }) {
    await pass(1)
    await stop()
    return await call()
  },
  edits(call, { args }) {
    const result = call()
    erase(args)
    return result
  },
} satisfies Record<string, (call: () => unknown, more: { args: unknown[]; hang: Promise<never>; stop: () => unknown }) => unknown>

export type Mistake = keyof typeof mistakes
export const allMistakes = Object.keys(mistakes) as Mistake[]

/**
 * - `works`: the operation succeeds, and nothing is reported.
 * - `warns`: it succeeds, and a message names the callback.
 * - `fails`: it fails with the app's own exception, or a message names the callback.
 * - `waits`: it waits for the callback, as the app's own `await` would.
 * - `stalls`: it waits, and a message names the callback.
 */
type Outcome = 'works' | 'warns' | 'fails' | 'waits' | 'stalls'
export type Outcomes = Partial<Record<Mistake, Outcome>>

/** Expects `outcome` for every mistake that throws or rejects. */
export const whenThrowing = (outcome: Outcome): Outcomes => ({ throws: outcome, rejects: outcome, nonError: outcome })
export const whenAsync = (outcome: Outcome): Outcomes => ({ async: outcome, rejects: outcome, late: outcome, never: outcome })
export const badResult = (outcome: Outcome): Outcomes => ({ nothing: outcome, wrongType: outcome })
/** The outcomes for a listener that is not awaited: a throw fails the operation, and a rejection only causes a warning. */
export const cancelling: Outcomes = { ...whenThrowing('fails'), rejects: 'warns' }
/** The outcomes for a callback that skein awaits. */
export const awaited: Outcomes = { ...whenThrowing('fails'), never: 'waits' }
/** The outcomes for a callback that must not return a promise. */
export const synchronous: Outcomes = { ...whenThrowing('fails'), ...whenAsync('fails') }

export interface Cell {
  readonly t: Test
  readonly mistake: Mistake
  readonly logger: Logger
  /** Adds the column's mistake to a correct callback. The result fits any type, as in JavaScript. */
  readonly faulty: (correct?: (...args: never[]) => unknown, stop?: () => unknown) => never
  readonly startPeer: (options?: PeerOptions) => Promise<Peer>
  /** Registers a stop, or a check that nothing is left running. They run in reverse order. */
  readonly atEnd: (action: () => unknown) => void
  /** Polls until the condition holds. It stays pending if the cell ends first. */
  readonly until: (holds: () => unknown) => Promise<void>
  readonly called: Promise<void>
}

export interface Row {
  /**
   * Callback names as scripts/api/callbacks.mjs lists them. Only the first is tested. skein calls the others from the same line.
   */
  readonly covers: readonly string[]
  readonly variant?: string
  /** Matches a message that names the callback. */
  readonly named: RegExp
  /** The expected outcome of each mistake. The default is `works`. The mistake `stops` is tested only if it is listed. */
  readonly outcomes: Outcomes
  /** The mistakes to test. Default: all. */
  readonly only?: readonly Mistake[]
  /** Installs and triggers the callback. Rejects if skein reports a failure, and fails a `node:assert` after a false success. */
  run(cell: Cell): unknown
}

export function testCallbacks(t: Test, rows: readonly Row[], columns: readonly Mistake[]): void {
  for (const row of rows)
    t.test([row.covers[0], row.variant].join(' ').trim(), async (t) => {
      for (const mistake of columns)
        if ((row.only ?? allMistakes).includes(mistake) && (mistake !== 'stops' || 'stops' in row.outcomes))
          await t.test(mistake, (t) => testCell(t, row, mistake))
    })
}

let warningWindows = 0

/** tap fails the cell for an unhandled rejection. */
async function testCell(t: Test, row: Row, mistake: Mistake): Promise<void> {
  const messages: string[] = []
  t.capture(process, 'emitWarning', (warning: unknown) => void messages.push(messageOf(warning)))
  // Warnings are rate-limited in real time, so each cell moves `performance.now` on by another minute.
  const nowMs = performance.now() + ++warningWindows * 60_000
  t.capture(performance, 'now', () => nowMs)
  const log = (o: object, message: string): void => void messages.push(logLine(o, message))
  const logger = { ...silentLogger, warn: log, error: log }
  const [ends, called, over, hang] = [
    [] as (() => unknown)[],
    Promise.withResolvers<void>(),
    new AbortController(),
    new Promise<never>(() => {}),
  ]
  let isCalled = false
  const cell: Cell = {
    t,
    mistake,
    logger,
    called: called.promise,
    atEnd: (action) => void ends.unshift(action),
    faulty(correct = () => {}, stop = () => {}) {
      const callback = (...args: never[]): unknown => {
        isCalled = true
        called.resolve()
        return mistakes[mistake](() => correct(...args), { args, hang, stop })
      }
      // Only these two mistakes use the `async` keyword. Other promises come from a plain function, which skein cannot detect
      // before calling it.
      return (['async', 'rejects'].includes(mistake) ? async (...args: never[]) => await callback(...args) : callback) as never
    },
    startPeer(options) {
      const stopping = new AbortController()
      const started = createPeer({ logger, signal: stopping.signal, ...options })
      cell.atEnd(() => {
        stopping.abort()
        return started.then(
          (peer) => peer.stop(),
          () => {},
        )
      })
      return started
    },
    async until(holds) {
      while (over.signal.aborted ? await hang : !(await holds())) await pass(250)
    },
  }
  const isNamed = (): boolean => messages.some((message) => row.named.test(message))
  const result = (async () => await row.run(cell))().then(
    () => undefined,
    (error: unknown) => ({ error }),
  )
  let outcome: string
  if (!(await settlesWithin(result, clock, 45_000))) outcome = isNamed() ? 'stalls' : 'waits'
  else {
    const [failure] = await Promise.all([result, pass(1)])
    if (failure === undefined) outcome = isNamed() ? 'warns' : 'works'
    else {
      const text = messageOf(failure.error)
      messages.push(text)
      if ((failure.error as Error).name === 'AssertionError') outcome = 'succeeds falsely'
      else outcome = isNamed() || [bug, textless].some((own) => text.includes(messageOf(own))) ? 'fails' : 'fails without a name'
    }
  }
  over.abort()
  t.equal(outcome, row.outcomes[mistake] ?? 'works', 'the outcome', { messages: [...new Set(messages)] })
  t.ok(isCalled || outcome === 'fails', 'the callback was called or refused')
  const stopped = (async () => {
    for (const end of ends) await end()
  })()
  if (t.ok(await settlesWithin(stopped, clock, 90_000), 'the stop is bounded')) await stopped
}

/** Recursively deletes the data in plain objects and arrays. A frozen object causes no error, as in sloppy-mode CommonJS. */
function erase(value: unknown): void {
  if (typeof value !== 'object' || value === null) return
  if (![Object.prototype, Array.prototype].includes(Object.getPrototypeOf(value))) return
  for (const [key, member] of Object.entries(value)) {
    if (key !== 'logger') erase(member)
    if (typeof member !== 'function') Reflect.deleteProperty(value, key)
  }
}

export async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const found: T[] = []
  for await (const item of items) found.push(item)
  return found
}
