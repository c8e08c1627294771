/**
 * Finds out what the Docker API server's credential may read, and redacts responses to match. The cluster itself rejects
 * operations that are not permitted.
 */

import { hiddenValue, isPrivateLabel, redactValues as withoutSpecValues } from '../../model/tenants/hidden.js'
import type { Cluster } from '../../protocol/contract/cluster.js'

export interface CallerPermissions {
  /**
   * True for an access key that is limited to one namespace. The server skips cluster-wide calls for it, because the rejections
   * would fill the audit log.
   */
  readonly isConfined: boolean
  /** False for a viewer, which gets no values of variables and no data of configs. */
  readonly seesValues: boolean
}

/** The role of a key never changes, so the first response is kept. */
export function rightsOf(cluster: Cluster): () => Promise<CallerPermissions> {
  let known: CallerPermissions | undefined
  return async () => {
    if (known !== undefined) return known
    const key = await cluster.access.self()
    known = {
      isConfined: key?.reach === 'namespace',
      seesValues: key === undefined || key.role === 'deployer' || key.role === 'admin',
    }
    return known
  }
}

/** A replacer for `JSON.stringify`. It searches the whole response, so that no route can hand a viewer a value by mistake. */
export function withoutValues(name: string, value: unknown): unknown {
  if (name === 'Env' && Array.isArray(value)) return value.map((pair) => String(pair).replace(/=.*/s, `=${hiddenValue}`))
  return isPrivateLabel(name) ? hiddenValue : withoutLogins(name, value)
}

/** A replacer for `JSON.stringify` that hides the logins among a driver's options. */
export function withoutLogins(name: string, value: unknown): unknown {
  return name === 'Options' || name === 'DriverOpts' ? withoutSpecValues(value, 'driverOptions') : value
}
