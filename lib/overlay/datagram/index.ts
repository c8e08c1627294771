/**
 * overlay/datagram: sealed datagrams on the port number of the links, for probes and small updates.
 *
 * May import: base, model, overlay/transport (addresses). Must never know: what a packet contains, who is alive, who leads.
 * Source: memberlist's encrypted gossip and libnetwork's key rotation; nonces and keys by sender are our own.
 * @module
 */
export { DatagramLane, type DatagramLaneOptions, type DatagramPacket } from './datagram-lane.js'
export type { DatagramSocket } from './datagram-socket.js'
export { packetMaxBytes, payloadMaxBytes, sealBytes } from './packet-cipher.js'
export { UdpSocket } from './udp-socket.js'
