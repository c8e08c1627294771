/** The verbs about the cluster itself: status, join tokens and the certificate authority. */
import type { Verb } from '../../contract/control.js'
import type { ControlWorld } from './world.js'
import type { Handlers, Writer } from './writer.js'

type ClusterVerb = 'status' | 'invite' | Extract<Verb, `tokens.${string}` | `ca.${string}`>

export function clusterVerbs(world: ControlWorld, { once }: Writer): Handlers<ClusterVerb> {
  return {
    status: async () => world.status(),
    invite: async ({ role }) => world.invite(role),
    'tokens.rotate': async ({ role }, head) => {
      await once(head, () => world.rotateToken(role, head.requestId))
      return world.invite(role)
    },
    'ca.show': async () => {
      const routes = world.routeCertificates()
      return { ...world.authority(), ...(routes.length > 0 && { routes }) }
    },
    'ca.rotate': async (_, head) => {
      await once(head, () => world.rotateRoot(head.requestId))
      return world.authority()
    },
  }
}
