/** The verbs about the cluster itself: status, join tokens and the certificate authority. */

import { namespaceOf } from '../../../model/tenants/namespace.js'
import type { authorityVerbs } from '../../../protocol/contract/authority.js'
import { homeOf } from '../../../protocol/contract/principal.js'
import type { statusVerbs } from '../../../protocol/contract/status.js'
import type { Handlers } from './handlers.js'
import type { ControlWorld } from './world.js'
import type { Writer } from './writer.js'

export function clusterHandlers(
  world: ControlWorld,
  { once }: Writer,
): Handlers<keyof typeof statusVerbs | keyof typeof authorityVerbs> {
  return {
    status: async () => world.status(),
    invite: async ({ role }) => world.invite(role),
    'tokens.rotate': async ({ role }, context) => {
      await once(context, () => world.rotateToken(role, context))
      return world.invite(role)
    },
    'ca.show': async (params, { principal }) => {
      const home = homeOf(principal)
      const { offers } = world.features()
      const routes = offers.routeCertificates().filter((each) => home === undefined || namespaceOf(each) === home)
      return { ...world.authority(params), ...(routes.length > 0 && { routes }) }
    },
    'ca.rotate': async (_, context) => {
      await once(context, () => world.rotateRoot(context))
      return world.authority()
    },
  }
}
