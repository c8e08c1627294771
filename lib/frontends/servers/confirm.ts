import { SkeinError } from '../../base/errors.js'
import { invokeCallback } from '../../base/user-code.js'

/**
 * Passes the plan to the caller's `confirm` callback, and returns whether to proceed. A falsy result declines. Undefined is an
 * error, because a callback returns it if it only prints the plan.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION, or what `confirm` throws
 */
export async function isConfirmed<Plan>(
  o: { readonly confirm?: ((plan: Plan) => unknown) | undefined },
  plan: Plan,
): Promise<boolean> {
  if (o.confirm === undefined || o.confirm === null) return true
  const answer = await invokeCallback('confirm', () => o.confirm?.(structuredClone(plan)))
  if (answer !== undefined) return Boolean(answer)
  const message = 'confirm returned undefined instead of true or false; the plan was not applied'
  throw new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option: 'confirm' })
}
