/**
 * Decides from the state of the proxy's public ports whether an external load balancer should send clients to this node, and
 * lists the ports that are not open. Pure.
 */
import { type ClosedPort, closedPortsMax, publishedName } from '../../../model/traffic/closed-port.js'
import type { SharedPort } from './listeners.js'

/**
 * Empty if the node serves. One published port that a foreign process holds is no reason while another port is open: the same
 * process may run on every node, and the balancer would then have no node left.
 * @param unserved Why the node has no port for the cluster's HTTP routes, if it has none.
 */
export function notServingReasons(ports: readonly Omit<SharedPort, 'claim'>[], unserved: string | undefined): readonly string[] {
  // `closed` means that the port is still being opened. The owner `http` marks the ports for HTTP routes.
  const closed = ports.filter(({ status }) => status.state === 'failed' || status.state === 'closed')
  const isNoneOpen = closed.length === ports.length
  const reasons = closed
    .filter(({ owner }) => isNoneOpen || owner === 'http')
    .map(({ status }) => (status.state === 'failed' ? status.why : 'a port is still being opened'))
  return [...new Set(reasons), ...(isNoneOpen && unserved !== undefined ? [unserved] : [])]
}

/**
 * Undefined while a port is still being opened.
 * @param unopened The ports for routes that the node does not try to open.
 */
export function closedPortsOf(
  ports: readonly SharedPort[],
  httpPort: number,
  unopened: readonly ClosedPort[],
): readonly ClosedPort[] | undefined {
  if (ports.some(({ status }) => status.state === 'closed')) return undefined
  const failed = ports.flatMap(({ owner, claim: { port, protocol }, status }) => {
    if (status.state !== 'failed') return []
    if (owner === 'http') return { name: port === httpPort ? 'http' : 'https', why: status.why, isIntended: false }
    // A port may be published on an address that only another node has.
    return { name: publishedName(port, protocol), why: status.why, isIntended: status.code === 'EADDRNOTAVAIL' }
  })
  return [...unopened, ...failed].sort((a, b) => Number(a.isIntended) - Number(b.isIntended)).slice(0, closedPortsMax)
}
