/**
 * Receives a datagram and its source address, which proves no identity. Returns true if the packet was authentic, which shows
 * that the address works.
 */
export type DatagramReader = (from: string, bytes: Uint8Array) => boolean

/** An unencrypted datagram socket, to which `DatagramLane` adds encryption. Implemented over UDP and in memory. */
export interface DatagramSocket {
  /** The actual `host:port`. */
  readonly address: string
  /** Never throws or blocks. The datagram may be lost, duplicated or delayed. Returns false if it was certainly not sent. */
  send(address: string, bytes: Uint8Array): boolean
  /** Begins delivery; called once. */
  open(read: DatagramReader): void
  /** Sends that failed locally (no route, no buffer, unknown name, wrong address family). Not evidence about the peer. */
  readonly localFaults: number
  /** Resolves when the port is free again. Idempotent. */
  close(): Promise<void>
}
