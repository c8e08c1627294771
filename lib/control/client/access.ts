/**
 * The client's `cluster.access` API, which manages access keys: revocable credentials with one role. A key's secret is generated
 * here, and the cluster receives only its fingerprint.
 */

import { isSkeinError } from '../../base/errors.js'
import { listSome } from '../../base/text/list-some.js'
import type { AccessKey, AccessKeys } from '../../protocol/contract/access.js'
import { headOf, rejectUnknownOptions } from '../../protocol/contract/call-options.js'
import { readParams } from '../../protocol/contract/read-params.js'
import { formatAccessString, makeAccessSecret } from '../../protocol/security/index.js'
import type { ClientCalls } from './calls.js'
import { callerIn } from './namespaces.js'

/** The most secrets that are kept for retries of `create` calls whose outcome is unknown. */
const unsettledMax = 100

export function accessOver({ call, caller, warn, warnings }: ClientCalls): AccessKeys {
  /** The secrets of those calls, by request id. The first attempt may have created the key, so a retry must use the same secret. */
  const unsettled = new Map<string, Awaited<ReturnType<typeof makeAccessSecret>>>()
  return {
    async create(spec, o) {
      rejectUnknownOptions('access.create', spec, ['name', 'role', 'namespace', 'expiresInMs'])
      const { name, role, namespace, expiresInMs } = spec
      // The call's metadata: its request id, deadline and signal.
      const head = headOf('access.create', o)
      const made = unsettled.get(head.requestId) ?? (await makeAccessSecret())
      const { secret, fingerprint } = made
      const params = readParams('access.create', { name, role, fingerprint, ...(expiresInMs !== undefined && { expiresInMs }) })
      try {
        const scoped = namespace === undefined ? caller : callerIn(namespace, caller)
        const { created, anchor, addresses } = await scoped.call('access.create', params, head)
        unsettled.delete(head.requestId)
        const caution = warningOf(created)
        if (caution !== undefined) warnings.ofResult(caution, 'access', o)
        // The key that the user receives combines the secret, the addresses to dial, and the trust anchor by which a client
        // verifies the cluster.
        return { ...created, key: formatAccessString({ anchor, secret, addresses }) }
      } catch (error) {
        if (isSkeinError(error, 'ERR_SKEIN_OUTCOME_UNKNOWN')) unsettled.set(head.requestId, made)
        for (const oldest of [...unsettled.keys()].slice(0, -unsettledMax)) unsettled.delete(oldest)
        throw error
      }
    },
    list: (o) => call('access.list', {}, o),
    self: async (o) => (await call('access.self', {}, o)).key,
    async revoke(ref, o) {
      const { survivors = [] } = (await call('access.revoke', { ref }, o)) ?? {}
      const hint = 'revoke those that you do not trust with skein access revoke; skein access ls shows who created each'
      if (survivors.length > 0)
        warn(o, 'access', `the access keys that ${ref} has created still work: ${listSome(survivors)}; ${hint}`)
    },
  }
}

/** Warns of a key that looks limited to the namespace `default`, but can in fact control every host. */
function warningOf({ role, reach, namespace }: AccessKey): string | undefined {
  if (reach === 'cluster' || namespace !== undefined || (role !== 'deployer' && role !== 'admin')) return undefined
  const summary = `namespace default has no isolation, so ${role === 'admin' ? 'its admin' : 'a deployer there'} is effectively a cluster admin`
  return `${summary}: it can run anything on every host. For less, give the key a namespace of its own`
}
