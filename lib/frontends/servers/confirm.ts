import { SkeinError } from '../../base/errors.js'
import { invokeCallback, warnProcess } from '../../base/user-code.js'

/**
 * Passes the plan to the caller's `confirm` callback, and returns whether to proceed. A falsy result declines, except for
 * undefined, which a callback returns if it only prints the plan. That is an error for a removal, and a warning for other
 * changes.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION, or what `confirm` throws
 */
export async function isConfirmed<Plan>(
  o: { readonly confirm?: ((plan: Plan) => unknown) | undefined },
  plan: Plan,
  kind: 'change' | 'removal' = 'change',
): Promise<boolean> {
  if (o.confirm === undefined || o.confirm === null) return true
  const answer = await invokeCallback('confirm', () => o.confirm?.(structuredClone(plan)))
  if (answer !== undefined) return Boolean(answer)
  const mistake = 'confirm returned undefined instead of true or false'
  if (kind === 'removal')
    throw new SkeinError('ERR_SKEIN_INVALID_OPTION', `${mistake}; nothing was removed`, { option: 'confirm' })
  warnProcess(`${mistake}; the change goes on`)
  return true
}
