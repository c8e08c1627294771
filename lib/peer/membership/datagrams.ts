/**
 * Opens the encrypted UDP channel that the SWIM failure detector uses alongside the peer's links (its connections to other
 * peers), and exports the channel's counters as metrics.
 */
import { messageOf } from '../../base/errors.js'
import type { Logger } from '../../base/logger.js'
import { DatagramLane, type DatagramLaneOptions, type DatagramSocket, UdpSocket } from '../../overlay/datagram/index.js'

export interface DatagramOptions extends DatagramLaneOptions {
  /** Where the links listen. */
  readonly address: string
  /** Defaults to UDP. */
  readonly open: ((address: string) => Promise<DatagramSocket>) | undefined
  readonly logger: Logger
}

/** Opens encrypted datagrams on the links' port number. Undefined if that fails; membership then uses links only. */
export async function openDatagrams({ address, open, logger, ...sealing }: DatagramOptions): Promise<DatagramLane | undefined> {
  try {
    return new DatagramLane(await (open ?? UdpSocket.bind)(address), sealing)
  } catch (error) {
    logger.warn({ address, error: messageOf(error) }, 'cannot open the listen port for UDP')
    return undefined
  }
}

export function datagramMetrics({
  counters,
  keyId,
}: DatagramLane): Readonly<Record<string, number | Readonly<Record<string, number>>>> {
  const { sent, sentBytes, received, receivedBytes, unsealed, localFaults, dropped } = counters
  return {
    /** Encrypted packets sent. */
    skein_datagrams_sent_total: sent,
    /** Bytes of the packets sent. */
    skein_datagrams_sent_bytes_total: sentBytes,
    /** Authenticated packets received. */
    skein_datagrams_received_total: received,
    /** Bytes of the packets received. */
    skein_datagrams_received_bytes_total: receivedBytes,
    /** Packets that went over TCP instead, because no key was known yet. */
    skein_datagrams_unsealed_total: unsealed,
    /**
     * Local send errors, caused by a route, buffer, name or address family. After an immediate error, the packet goes over TCP.
     */
    skein_datagrams_local_faults_total: localFaults,
    /**
     * Received packets that were dropped. The reasons include `other-cluster`, `unknown-key` (a missed key rotation), `bad-seal`
     * and `replayed`.
     * @labels reason
     */
    skein_datagrams_dropped_total: dropped,
    /**
     * The id of the sending key, from 0 to 255, or -1 without one. A lasting difference between members means missed rotations.
     */
    skein_datagrams_key: keyId ?? -1,
  }
}
