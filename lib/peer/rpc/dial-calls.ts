/**
 * Handles the `agent.dial` RPC, by which the leader asks a node to test whether it can connect to (dial) other nodes at their
 * advertised addresses. The request can also carry earlier results: whether this node can be dialled, for its proxy's tunnels,
 * and the results for other nodes, which a manager stores.
 */
import { isOneOf, messageOf } from '../../base/errors.js'
import type { Manager } from '../../control/manager/manager.js'
import { type LinkPool, noLinkTo } from '../../overlay/transport/index.js'
import {
  type DialRequest,
  type DialResponse,
  dialMs,
  dialResponseMs,
  faultLengthMax,
} from '../../protocol/contract/peers/dials.js'
import type { Ingress } from '../../runtime/ingress/index.js'

export interface Dialler {
  readonly id: string
  readonly manager: Manager | undefined
  readonly ingress: Ingress | undefined
  thePool(): LinkPool
}

/** Errors that do not show whether an address is reachable: one side is busy, is stopping, or is changing its certificate. */
const transientCodes = [
  'ERR_SKEIN_BUSY',
  'ERR_SKEIN_STOPPED',
  'ERR_SKEIN_FORBIDDEN',
  'ERR_SKEIN_BAD_CERTIFICATE',
  'ERR_SKEIN_ALREADY_EXISTS',
] as const

/** Carries out a request for this node, and sends any other to its node. @throws {SkeinError} as `Link.call` */
export async function handleDial(peer: Dialler, request: DialRequest): Promise<unknown> {
  const { node, targets, own, dials } = request
  const pool = peer.thePool()
  if (node !== peer.id) {
    const link = pool.link(node)
    if (link === undefined) throw noLinkTo(node)
    return await link.call('agent.dial', request, { deadlineMs: dialResponseMs })
  }
  // A node that cannot be dialled opens the tunnels for its proxy's traffic itself.
  if (own !== undefined) peer.ingress?.openTunnels(own.isDiallable ? undefined : { except: new Set(own.except) })
  if (dials !== undefined) peer.manager?.survey.adopt(dials)
  return await Promise.all(targets.map(({ id, address }) => tryAddress(pool, id, address)))
}

/**
 * Returns `{}` if the handshake shows that `node` is at `address`, a `fault` if not, and null if the test is inconclusive. It
 * opens a separate bulk link, which does not disturb the main link and which every release accepts.
 */
async function tryAddress(pool: LinkPool, node: string, address: string): Promise<DialResponse[number]> {
  try {
    const link = await pool.dial(address, { purpose: 'bulk', deadlineMs: dialMs })
    link.close('not in use')
    return link.identity.node === node ? {} : { fault: `another node answers at ${address}` }
  } catch (error) {
    const fault = messageOf(error).slice(0, faultLengthMax)
    return isOneOf(error, transientCodes) || /\b(EMFILE|ENFILE|ENOBUFS)\b/.test(fault) ? null : { fault }
  }
}
