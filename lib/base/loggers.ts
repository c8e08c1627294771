/** The built-in loggers, and a wrapper that protects a peer from errors in a logger that the app supplies. */
import { inspect } from 'node:util'
import createDebug from 'debug'
import { isError, messageOf } from './errors.js'
import type { Logger } from './logger.js'
import { escapeControls } from './text/escape-controls.js'
import { LineLimit } from './text/line-limit.js'
import { realTimers } from './timers.js'
import { dismissPromise, warnProcess } from './user-code.js'

/** Everything goes to `DEBUG=skein:*`; nothing is printed unless asked for. */
export function debugLogger(): Logger {
  const to = (level: string) => {
    const print = createDebug(`skein:${level}`)
    return (o: object, msg: string): void => {
      if (print.enabled) print('%s %o', escapeControls(msg), o)
    }
  }
  return { debug: to('debug'), info: to('info'), warn: to('warn'), error: to('error') }
}

/** The default logger. It prints warnings and errors, one line each, so that users can see why a peer is waiting. */
export function stderrLogger(write: (text: string) => void = toStderr, nowMs: () => number = () => performance.now()): Logger {
  const debug = debugLogger()
  const limit = new LineLimit()
  const to =
    (level: 'warn' | 'error') =>
    (o: object, msg: string): void => {
      debug[level](o, msg)
      // Rate-limits the output. `pass` returns undefined for a line that it suppresses.
      const line = limit.pass(logLine(o, msg), nowMs())
      if (line !== undefined) write(`skein: ${line}\n`)
    }
  return { ...debug, warn: to('warn'), error: to('error') }
}

let pendingWrites = 0
const ignore = (): void => undefined

/** Ignores stream errors during this write, so that a closed terminal or pipe cannot crash the app. Its own writes still fail. */
function toStderr(text: string): void {
  const { stderr } = process
  if (pendingWrites++ === 0) stderr.on('error', ignore)
  const done = (): void => {
    if (--pendingWrites === 0) stderr.off('error', ignore)
  }
  // The stream emits its error just after the callback.
  stderr.write(text, () => realTimers.setImmediate(done))
}

/**
 * Formats a log entry as `message (field value, ...): cause`. Numbers, and values that the message already contains, are left
 * out.
 */
export function logLine(o: object, msg: string): string {
  const fields = Object.entries(o).flatMap(([name, value]: [string, unknown]) => {
    const texts = [value].flat().flatMap((each) => (each === undefined || typeof each === 'number' ? [] : textOf(each)))
    return texts.every((text) => msg.includes(text)) ? [] : [{ name, text: texts.join(', ') }]
  })
  const isCause = ({ name }: { readonly name: string }): boolean => name === 'error' || name === 'why'
  const details = fields.filter((field) => !isCause(field)).map(({ name, text }) => `${name} ${text}`)
  const head = details.length === 0 ? msg : `${msg} (${details.join(', ')})`
  return escapeControls(
    [head, ...fields.filter(isCause).map(({ text }) => text)]
      .join(': ')
      .replace(/\s+/g, (gap) => (gap.includes('\n') ? ' ' : gap)),
  )
}

function textOf(value: unknown): string {
  return typeof value === 'object' && !isError(value)
    ? inspect(value, { breakLength: Number.POSITIVE_INFINITY })
    : messageOf(value)
}

export const invalidLoggerMessage = 'expected debug, info, warn and error functions'

export function isLogger(value: unknown): boolean {
  if (typeof value !== 'object' || value === null) return false
  const logger = value as Partial<Logger>
  return [logger.debug, logger.info, logger.warn, logger.error].every((method) => typeof method === 'function')
}

/** Wraps the app's logger so that it can neither throw nor reject. Only the first failure is reported. */
export function safeLogger(logger: Logger): Logger {
  let isReported = false
  const to =
    (level: keyof Logger) =>
    (o: object, msg: string): void => {
      const report = (error: unknown): void => {
        if (!isReported) warnProcess(`the logger threw at ${level} "${msg}": ${messageOf(error)}`, error)
        isReported = true
      }
      try {
        // If the logger is async, its rejection goes to `report`.
        dismissPromise(logger[level](o, msg), report)
      } catch (error) {
        report(error)
      }
    }
  return { debug: to('debug'), info: to('info'), warn: to('warn'), error: to('error') }
}
