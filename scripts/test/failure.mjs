// Describes a failed assertion of tap. A test may add a `story`, and the command to `replay` its case.
import { inspect } from 'node:util'

const unabridged = { depth: null, maxArrayLength: null, maxStringLength: null }

export function isFailure({ ok, todo, skip, closingTestPoint }) {
  return !ok && !todo && !skip && !closingTestPoint
}

/** Nothing is shortened, because a seed or a counterexample may stand anywhere. */
export function detailsOf({ diag }) {
  const { diff, found, wanted, cause, at, stack, message, story, replay } = diag ?? {}
  if (replay !== undefined) return `${story ?? ''}\nreplay: ${replay}`
  const values = Object.entries({ found, wanted, cause: cause?.message ?? cause }).filter(([, value]) => value !== undefined)
  const location = stack || (at && `${at.fileName}:${at.lineNumber}:${at.columnNumber}`)
  const parts = [message, diff, ...values.map(([name, value]) => `${name}: ${inspect(value, unabridged)}`), location, story]
  return parts
    .filter(Boolean)
    .map((part) => String(part).trimEnd())
    .join('\n')
}
