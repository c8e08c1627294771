/**
 * overlay/datagram: encrypted, replay-protected UDP datagrams between peers, for failure detection probes and small membership
 * updates. They use the same port number as the peers' TCP connections.
 * Source: memberlist's encrypted gossip and libnetwork's key rotation; the per-sender keys and nonces are our own.
 *
 * May import: base, model, overlay/transport (addresses). Must never know: what a packet contains, who is alive, who leads.
 * @module
 */
export { DatagramLane, type DatagramLaneOptions, type DatagramPacket } from './datagram-lane.js'
export type { DatagramSocket } from './datagram-socket.js'
export { packetMaxBytes, payloadMaxBytes, sealBytes } from './packet-cipher.js'
export { UdpSocket } from './udp-socket.js'
