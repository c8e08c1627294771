/**
 * Start-up step for routed networks, which connect containers on different hosts through WireGuard. It gives them the peer's
 * WireGuard key, the Docker driver's view of the local networks, and a way to report to the leader.
 */

import { isSkeinError } from '../../base/errors.js'
import { parseHostPort } from '../../base/host-port.js'
import { headOf } from '../../protocol/contract/call-options.js'
import type { ControlCaller } from '../../protocol/contract/control.js'
import { RoutedNetworks } from '../../runtime/routed/index.js'
import type { PeerState } from './peer-state.js'

/** WireGuard prefers the peer's port plus one. A worker that does not listen uses this port as the base. */
const usualPeerPort = 7470
const reportWithinMs = 5_000

export async function startRoutedNetworks(peer: PeerState, caller: ControlCaller): Promise<void> {
  // Only a driver with a container engine can list the local networks. Without one, this node has no routed networks.
  const survey = peer.options.drivers.find(({ store }) => store !== undefined)?.store?.calls?.surveyNetworks
  if (survey === undefined) return
  const routed = new RoutedNetworks({
    node: peer.id,
    dir: peer.dir?.tasks,
    clock: peer.clock,
    logger: peer.options.logger,
    preferredPort: () => ((parseHostPort(peer.known().address)?.port ?? usualPeerPort) % 65_535) + 1,
    privateKey: () => peer.ownKeys().wireGuardKey(),
    survey: (signal) => survey({}, signal),
    report: (report, signal) =>
      caller.call('networks.report', { ref: peer.id, report }, headOf('report', { signal, deadlineMs: reportWithinMs })),
  })
  peer.routed = routed
  peer.thePool().observe((event) => {
    if (event.type !== 'missed' || !isSkeinError(event.error, 'ERR_SKEIN_ALREADY_EXISTS')) return
    // A manager has refused this node's connection as a duplicate. If a clone of this node reached a manager first, that manager
    // rejects the original too. So only a process that is not registered with the leader counts as the duplicate.
    if (event.error.detail.name === peer.id && peer.agent?.session === undefined) routed.rejectedAsDuplicate()
  })
  await routed.start()
}
