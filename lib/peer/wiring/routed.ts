/** Connects routed networks to the peer's keys, its Docker driver and the leader. */

import { isSkeinError } from '../../base/errors.js'
import { parseHostPort } from '../../base/host-port.js'
import { headOf } from '../../protocol/contract/call-options.js'
import type { ControlCaller } from '../../protocol/contract/control.js'
import { RoutedNetworks } from '../../runtime/routed/index.js'
import type { PeerState } from './peer-state.js'

/** WireGuard takes the port after the peer's own. A worker that only dials out has none, and counts from the usual port. */
const usualPeerPort = 7470
const reportWithinMs = 5_000

export async function startRoutedNetworks(peer: PeerState, caller: ControlCaller): Promise<void> {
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
    // A manager that the copy has reached first refuses the original too. The process with the session is the node.
    if (event.error.detail.name === peer.id && peer.agent?.session === undefined) routed.rejectedAsDuplicate()
  })
  await routed.start()
}
