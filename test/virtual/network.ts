/**
 * The in-memory replacement for TCP and UDP that all peers in test/virtual share. Each message takes one millisecond of virtual
 * time.
 */
import { MemoryNetwork } from '../../lib/overlay/transport/index.js'
import type { PeerNetwork } from '../../lib/peer/types.js'
import { MemoryDatagrams } from '../unit/overlay/datagram/memory-datagrams.js'
import { clock } from './clock.js'

const switchboard = new MemoryNetwork(clock)
const datagrams = new MemoryDatagrams()
/** Far above the ports that `MemoryNetwork` assigns by itself. */
let nextPort = 40_000

export const network: Required<Omit<PeerNetwork, 'heap'>> = {
  clock,
  transport: switchboard.host('127.0.0.1'),
  /** Replaces the TCP probe with which the failure detector checks whether a peer's port is still open. */
  triage: async (address) => (switchboard.isListening(address) ? 'accepting' : 'refused'),
  async datagrams(address) {
    const socket = datagrams.bind(address)
    return {
      address,
      localFaults: 0,
      open: (read) => socket.open(read),
      close: () => socket.close(),
      send(to, bytes) {
        clock.after(1, () => datagrams.deliver())
        return socket.send(to, bytes)
      },
    }
  },
}

export async function freePorts(count: number): Promise<number[]> {
  return Array.from({ length: count }, () => nextPort++)
}
