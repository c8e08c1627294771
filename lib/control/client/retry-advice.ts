/**
 * Corrects the advice of ERR_SKEIN_OUTCOME_UNKNOWN for the methods that are more than one write to the store. The general error
 * calls a retry with its request id safe, but that id is one step's, or nothing remembers it.
 */
import { isSkeinError, SkeinError } from '../../base/errors.js'
import type { Call } from '../../protocol/contract/call.js'

/** These derive the ids of their steps from the caller's request id, if there is one. */
const needOwnId: readonly string[] = ['stacks.remove', 'stacks.restart', 'stacks.rollback']

/** These never recognise a retry. Each has the way to avoid a second effect. */
const unrecognised: Readonly<Record<string, string>> = {
  'certificates.renew': 'check certificates.list first',
  'duties.evict': 'check duties.list first',
  'rebuild.restoreVolume': 'check volumes.transfers first',
  'stacks.deploy': 'check stacks.history first',
  'stacks.run': 'look for its job in services.list first',
  'tasks.signal': "check the task's log first",
  'volumes.import': 'check volumes.transfers first',
  'webhook.test': 'check the receiver first',
}

export function needsRetryAdvice(method: string): boolean {
  return needOwnId.includes(method) || Object.hasOwn(unrecognised, method)
}

/** The error that the app gets in place of `error`. */
export function withRetryAdvice(method: string, o: Call | undefined, error: unknown): unknown {
  if (!isSkeinError(error, 'ERR_SKEIN_OUTCOME_UNKNOWN')) return error
  const requestId = o?.requestId ?? error.detail.requestId
  const advice =
    needOwnId.includes(method) && o?.requestId !== undefined
      ? `A retry with requestId ${requestId} is safe`
      : `A retry may apply it twice; ${unrecognised[method] ?? 'to avoid that, pass your own requestId from the first attempt on'}`
  const message = `${method}: no response came; it may have happened. ${advice}`
  return new SkeinError(error.code, message, { requestId }, { cause: error.cause })
}
