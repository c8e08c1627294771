/** Whether a balancer should send clients to this node, judged by its ports. Pure. */
import type { ListenerStatus } from './listeners.js'

/**
 * Empty if the node serves. One published port that a foreign process holds is no reason while another port is open: the same
 * process may run on every node, and the balancer would then have no node left.
 * @param unserved Why the node has no port for the cluster's HTTP routes, if it has none.
 */
export function whyNotServing(
  ports: readonly { readonly owner: string; readonly status: ListenerStatus }[],
  unserved: string | undefined,
): readonly string[] {
  const closed = ports.filter(({ status }) => status.state === 'failed' || status.state === 'closed')
  const isNoneOpen = closed.length === ports.length
  const reasons = closed
    .filter(({ owner }) => isNoneOpen || owner === 'http')
    .map(({ status }) => (status.state === 'failed' ? status.why : 'a port is still being opened'))
  return [...new Set(reasons), ...(isNoneOpen && unserved !== undefined ? [unserved] : [])]
}
