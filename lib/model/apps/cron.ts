/** Checks cron expressions and finds their next time. Pure: the caller supplies the time. */
import { Cron } from 'croner'
import { messageOf } from '../../base/errors.js'
import { gapEndMs, offsetMs } from './cron-gap.js'

/** The default is not the host's zone, because managers in different zones must agree. */
export const defaultTimezone = 'UTC'

const expressionLengthMax = 256
// Excludes ":", with which croner reads the text as a date.
const expressionForm = /^[\w\s*,/#@?+-]+$/
const expressionMessage = 'expected five fields like "30 3 * * MON", six with seconds first, or a name like "@daily"'

/** What is wrong with an expression, or undefined if it is valid. */
export function cronFault(expression: string): string | undefined {
  if (expression.length > expressionLengthMax) return `${expressionMessage}, in at most ${expressionLengthMax} characters`
  const message = `${expressionMessage}, got ${JSON.stringify(expression)}`
  if (!expressionForm.test(expression)) return message
  try {
    return nextCronMs(expression, defaultTimezone, 0) === undefined ? `${message}, which matches no date` : undefined
  } catch (error) {
    return `${message} (${messageOf(error).replace(/^Cron\w*: /, '')})`
  }
}

/** What is wrong with a time zone's name, or undefined if it is valid. */
export function timezoneFault(timezone: string): string | undefined {
  if (timezone === defaultTimezone) return undefined
  const message = `expected a time zone like "Europe/Berlin" or "UTC", got ${JSON.stringify(timezone.slice(0, 80))}`
  // Only some versions of Node accept offsets such as "+01:00".
  if (!/^[A-Za-z]/.test(timezone)) return message
  try {
    new Intl.DateTimeFormat('en-US', { timeZone: timezone })
    return undefined
  } catch {
    return message // the RangeError adds nothing
  }
}

/**
 * The first matching wall clock time strictly after `afterMs`, or undefined if there is none. Validate the expression and the
 * time zone first.
 */
export function nextCronMs(expression: string, timezone: string, afterMs: number): number | undefined {
  // A fixed offset avoids loading the time zone tables.
  const cron = new Cron(expression, timezone === defaultTimezone ? { utcOffset: 0 } : { timezone })
  let next = cron.nextRun(new Date(afterMs))
  // In the hour that repeats when daylight saving ends, a local time can resolve to its first occurrence, which has passed.
  for (let fromMs = afterMs + 60_000; next !== null && next.getTime() <= afterMs; fromMs += 60_000) {
    next = cron.nextRun(new Date(fromMs))
  }
  const gapMs = timezone === defaultTimezone ? undefined : skippedFixedTimeMs(expression, timezone, afterMs)
  return gapMs === undefined ? next?.getTime() : Math.min(gapMs, next?.getTime() ?? gapMs)
}

/**
 * If daylight saving skips the expression's one fixed time of day, returns the end of that gap, when the job runs instead. croner
 * misses a gap that ends on the next day.
 */
function skippedFixedTimeMs(expression: string, timezone: string, afterMs: number): number | undefined {
  const fields = expression.trim().split(/\s+/)
  if (!fields.slice(0, fields.length > 5 ? 3 : 2).every((field) => /^\d+$/.test(field))) return undefined
  const local = new Cron(expression, { utcOffset: 0 }).nextRun(new Date(afterMs + offsetMs(timezone, afterMs)))
  const endMs = local === null ? undefined : gapEndMs(timezone, local.getTime())
  return endMs !== undefined && endMs > afterMs ? endMs : undefined
}
