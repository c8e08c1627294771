/**
 * overlay/swim: cluster membership and failure detection with the SWIM protocol. Peers probe each other and gossip the results,
 * so detecting a failure needs no leader. `SwimCore` makes the decisions without I/O, and `SwimRunner` connects it to the clock
 * and the network.
 * Source: Das et al., SWIM (DSN 2002); Dadgar et al., Lifeguard (arXiv 1707.00788); Dabek et al., Vivaldi (SIGCOMM 2004).
 *
 * May import: base, wire, overlay/transport. Must never know: services, raft, what a member's meta means.
 * @module
 */
export { roundTripMs } from './coordinate.js'
export {
  type Accusation,
  type MemberProfile,
  type MemberRecord,
  metaBytesMax,
  type RecordInterner,
  reviseMember,
} from './member.js'
export { Roster } from './member-table.js'
export type { PeerEvidence, SwimEffect, SwimEvent, SwimLane, SwimMessage, SwimPacket } from './messages.js'
export { type ResolvedSwimOptions, resolveSwimOptions, type SwimOptions, suspicionBounds, transmissionsOf } from './options.js'
export { packetBytes } from './record-bytes.js'
export { type MemberSnapshot, readSnapshot, rosterOf, type SavedMember } from './snapshot.js'
export { decodePacket, encodePacket } from './swim-codec.js'
export { type MemberView, SwimCore } from './swim-core.js'
export { type SwimDatagrams, SwimRunner, type SwimRunnerOptions } from './swim-runner.js'
export { type TcpTriage, tcpTriage } from './tcp-triage.js'
