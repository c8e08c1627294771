/** A demo peer: `skein` with injectable link faults. Only the parent process can inject them, over the IPC channel. */

import { systemClock } from '../../../base/system.js'
import { UdpSocket } from '../../../overlay/datagram/index.js'
import { tcpTriage } from '../../../overlay/swim/index.js'
import { everybody, LinkFaults, WsTransport } from '../../../overlay/transport/index.js'
import { createPeerOver } from '../../../peer/peer.js'
import { runCli } from '../run.js'
import { exitWith, systemCliWorld } from '../system.js'
import type { LinkOrder } from './link-order.js'

const faults = new LinkFaults()
const network = {
  transport: faults.over(new WsTransport({ clock: systemClock })),
  datagrams: async (address: string) => faults.losing(await UdpSocket.bind(address)),
  triage: faults.trying(tcpTriage(systemClock), systemClock),
}

process.on('message', ({ links, names }: LinkOrder) => {
  for (const name of names.length === 0 ? [everybody] : names) {
    if (links === 'silent') faults.set(name, 'silent')
    else faults.heal(name)
  }
  if (process.connected) process.send?.('done')
})

const world = { ...systemCliWorld(), createPeer: createPeerOver.bind(undefined, network) }
await exitWith(await runCli(process.argv.slice(2), world))
