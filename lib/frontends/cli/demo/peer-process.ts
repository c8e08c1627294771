/** A demo peer: `skein` with an IPC channel, over which only its parent can inject link faults and watch its failure detector. */

import { systemClock } from '../../../base/system.js'
import { UdpSocket } from '../../../overlay/datagram/index.js'
import { tcpTriage } from '../../../overlay/swim/index.js'
import { anyPeer, LinkFaults, WsTransport } from '../../../overlay/transport/index.js'
import type { PeerOptions } from '../../../peer/options.js'
import { createPeerOver } from '../../../peer/peer.js'
import { runCli } from '../run.js'
import { exitWith, systemCliDeps } from '../system.js'
import type { DemoPeerReport, LinkCommand } from './link-command.js'

const faults = new LinkFaults()
/**
 * Wrap each way in which the peer uses the network (WebSocket connections, UDP, and TCP reachability probes), so that `faults`
 * can cut it.
 */
const network = {
  transport: faults.over(new WsTransport({ clock: systemClock })),
  datagrams: async (address: string) => faults.losing(await UdpSocket.bind(address)),
  triage: faults.trying(tcpTriage(systemClock), systemClock),
}

// `silent` cuts off the named peers like a dead switch, and `healed` reconnects them. No names means all peers.
process.on('message', ({ links, names }: LinkCommand) => {
  for (const name of names.length === 0 ? [anyPeer] : names) {
    if (links === 'silent') faults.set(name, 'silent')
    else faults.heal(name)
  }
  sendToParent({ type: 'done' })
})

function sendToParent(report: DemoPeerReport): void {
  // The callback swallows the error if the IPC channel has closed.
  process.send?.(report, () => undefined)
}

async function createPeer(options: PeerOptions) {
  const peer = await createPeerOver(network, options)
  peer.on('member', ({ node, state }) =>
    sendToParent({ type: 'sighting', node, state: state === 'gone' || state === 'left' ? 'dead' : state }),
  )
  return peer
}

const deps = { ...systemCliDeps(), createPeer }
await exitWith(await runCli(process.argv.slice(2), deps))
