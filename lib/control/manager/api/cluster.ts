/**
 * The RPC handlers for the cluster itself: status, join tokens and the certificate authority. `invite` returns the string with
 * which a new node joins. `once` skips a write whose request id has already been applied, so a retry does not rotate twice.
 */

import { namespaceOf } from '../../../model/tenants/namespace.js'
import type { authorityMethods } from '../../../protocol/contract/authority.js'
import { confinedNamespaceOf } from '../../../protocol/contract/principal.js'
import type { statusMethods } from '../../../protocol/contract/status.js'
import type { ControlDeps } from './deps.js'
import type { Handlers } from './handlers.js'
import type { CommandWriter } from './writer.js'

export function clusterHandlers(
  deps: ControlDeps,
  { once }: CommandWriter,
): Handlers<keyof typeof statusMethods | keyof typeof authorityMethods> {
  return {
    status: async () => deps.status(),
    invite: async ({ role }) => deps.invite(role),
    'tokens.rotate': async ({ role }, context) => {
      await once(context, () => deps.rotateToken(role, context))
      return deps.invite(role)
    },
    'ca.show': async (params, { principal }) => {
      // The TLS certificates of HTTP routes are listed too. A caller that is confined to a namespace sees only its own.
      const ownNamespace = confinedNamespaceOf(principal)
      const { offers } = deps.features()
      const routes = offers.routeCertificates().filter((each) => ownNamespace === undefined || namespaceOf(each) === ownNamespace)
      return { ...deps.authority(params), ...(routes.length > 0 && { routes }) }
    },
    'ca.rotate': async (_, context) => {
      await once(context, () => deps.rotateRoot(context))
      return deps.authority()
    },
  }
}
