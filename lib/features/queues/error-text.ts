/** Formats what a queue handler threw as the message and stack that are stored with its job. Pure. */
import { inspect } from 'node:util'
import { handlerStack } from '../../base/async/handler-group.js'
import { isError } from '../../base/errors.js'
import { errorCharsMax, stackCharsMax } from '../../model/apps/queue.js'

/** Ends a chain of causes that is circular. */
const causesMax = 4
const causedBy = '\ncaused by '

/** Includes the causes: a failed `fetch` says only "fetch failed", and a refused connection may have no message at all. */
export function errorText(thrown: unknown): string {
  try {
    let text = ownText(thrown)
    for (let [cause, depth] = [causeOf(thrown), 0]; cause !== undefined && depth < causesMax; cause = causeOf(cause), depth++) {
      const detail = ownText(cause)
      if (!text.includes(detail)) text += `: ${detail}`
    }
    return text.slice(0, errorCharsMax).toWellFormed()
  } catch {
    return 'the handler threw a value that has no text'
  }
}

/** Includes the causes. Neither a long message nor a long stack crowds out the first frames of any error. '' without a stack. */
export function stackText(thrown: unknown): string {
  try {
    const stacks = new Set<string>()
    for (let [error, depth] = [thrown, 0]; isError(error) && depth <= causesMax; error = causeOf(error), depth++)
      if (typeof error.stack === 'string') stacks.add(handlerStack(error.stack))
    const share = Math.floor(stackCharsMax / stacks.size) - causedBy.length
    return Array.from(stacks, (stack) => shortened(stack, share))
      .join(causedBy)
      .toWellFormed()
  } catch {
    return '' // a getter of the error threw
  }
}

function shortened(stack: string, charsMax: number): string {
  const framesAt = Math.max(0, stack.indexOf('\n    at '))
  return (stack.slice(0, Math.min(framesAt, charsMax / 4)) + stack.slice(framesAt)).slice(0, charsMax)
}

function ownText(value: unknown): string {
  if (isError(value)) return ['Error', 'SkeinError'].includes(value.name) && value.message !== '' ? value.message : String(value)
  if (typeof value !== 'object' || value === null) return String(value)
  const { message }: { message?: unknown } = value
  // Only the first level: a client library's failure often holds its whole request, with credentials.
  return typeof message === 'string'
    ? message
    : inspect(value, { depth: 0, compact: true, breakLength: Number.POSITIVE_INFINITY })
}

function causeOf(value: unknown): unknown {
  if (!isError(value)) return undefined
  const { errors } = value as Partial<AggregateError>
  return value.cause ?? (Array.isArray(errors) ? errors.at(-1) : undefined) ?? undefined
}
