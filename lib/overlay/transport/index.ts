/**
 * overlay/transport: links, the authenticated and encrypted connections between peers, and RPC over them. One link carries Raft,
 * failure detection, gossip and calls. `LinkPool` opens and maintains the links. They run over WebSockets on TLS, or over an
 * in-memory network in tests.
 *
 * May import: base, model, wire, security, contract (who may call which method). Must never know: who is alive, who leads, what raft frames and calls mean.
 * @module
 */
export type { Identity } from '../../protocol/security/index.js'
export {
  addressToAdvertise,
  type InterfaceAddress,
  isWildcardAddress,
  nextAddressAfterMs,
  parseAddress,
  parseListen,
} from './addresses.js'
export type { DialOptions } from './dialler.js'
export { stallTolerantTimeout } from './lateness.js'
export { Link, type LinkHost } from './link.js'
export { anyPeer, LinkFaults } from './link-faults.js'
export { LinkPool } from './link-pool.js'
export { noLinkTo } from './link-waiters.js'
export { MemoryNetwork } from './memory-transport.js'
export type { LinkOptions } from './options.js'
export type { LinkEvent } from './pool-events.js'
export { errorFromWire, errorToWire } from './remote-errors.js'
export type { CallOptions, RpcContext, RpcHandler } from './rpc.js'
export {
  type Connection,
  type ConnectionEnd,
  type ConnectionUser,
  type Evidence,
  evidenceOf,
  type Transport,
} from './transport.js'
export { WsTransport } from './ws-transport.js'
export { foreignZone } from './zones.js'
