// The network and clock of the test app `peer-process`, with injectable partitions and clock shifts. Its bundle is also that
// app's skein-thread.js, so the faults apply even if the peer runs in a worker thread.
import { BroadcastChannel, isMainThread } from 'node:worker_threads'
import { systemClock } from '../../../../lib/base/system.js'
import { UdpSocket } from '../../../../lib/overlay/datagram/index.js'
import { tcpTriage } from '../../../../lib/overlay/swim/index.js'
import { anyPeer, LinkFaults, WsTransport } from '../../../../lib/overlay/transport/index.js'
import type { PeerNetwork } from '../../../../lib/peer/types.js'

export { serve } from '../../../../lib/peer/thread/skein-thread.js'

type Fault = 'cut' | 'heal' | { readonly wallShiftMs: number }

const faults = new LinkFaults()
const toThread = new BroadcastChannel('faults')
let wallShiftMs = 0
toThread.onmessage = (message) => inject((message as { data: Fault }).data)

export const network: PeerNetwork = {
  clock: { ...systemClock, wallMs: () => Date.now() + wallShiftMs },
  transport: faults.over(new WsTransport({ clock: systemClock })),
  datagrams: async (address: string) => faults.losing(await UdpSocket.bind(address)),
  triage: faults.trying(tcpTriage(systemClock), systemClock),
}

export function inject(fault: Fault): void {
  if (isMainThread) toThread.postMessage(fault)
  // A cut silently drops the traffic with all other peers.
  if (fault === 'cut') faults.set(anyPeer, 'silent')
  else if (fault === 'heal') faults.heal(anyPeer)
  else wallShiftMs = fault.wallShiftMs
}
