/** Parses the error with which the cluster refuses to remove a secret, config or network that services still use. Pure. */
import { isSkeinError } from '../../base/errors.js'

/** The object's name, and those of the services as one text. Undefined for any other error. */
export function usersIn(error: unknown): { readonly name: string; readonly users: string } | undefined {
  if (!isSkeinError(error, 'ERR_SKEIN_PRECONDITION')) return undefined
  const { name, holder: users } = error.detail
  return name === undefined || users === undefined ? undefined : { name, users }
}
