/**
 * Decides how WireGuard's peers must change, and which of them are reachable. Pure: all times are parameters.
 *
 * A handshake stays valid for three minutes, so its age shows a blocked port far too late. Instead, each node makes WireGuard send a
 * keepalive to every peer at a short interval, and watches its own count of received bytes.
 */
import type { PlannedPeer } from '../../model/routed/plan.js'

export const keepaliveEveryMs = 2_000
/**
 * A peer counts as unreachable after this long without a packet. WireGuard repeats a lost handshake after 5 s, and this allows
 * for two repeats.
 */
export const silentMs = 12_000
/** WireGuard's own keepalives hold a NAT mapping open while skein is not running. */
const persistentSeconds = '25'

export interface WireGuardState {
  readonly publicKey: string
  readonly port: number
  /** By public key. */
  readonly peers: ReadonlyMap<string, WireGuardPeer>
}

export interface WireGuardPeer {
  readonly endpoint: string | undefined
  /** The peer's allowed IPs: the address ranges of that node's containers. */
  readonly blocks: readonly string[]
  readonly hasHandshake: boolean
  readonly receivedBytes: number
}

/** Reads the output of `wg show DEVICE dump`. Source: wg(8). */
export function readDump(dump: string): WireGuardState {
  const [[, publicKey = '', port] = [], ...rows] = dump.split('\n').map((line) => line.split('\t'))
  const peers = new Map<string, WireGuardPeer>()
  for (const [key = '', , endpoint, blocks = '', handshake, received] of rows.filter(({ length }) => length >= 8))
    peers.set(key, {
      endpoint: endpoint === '(none)' ? undefined : endpoint,
      blocks: blocks === '(none)' ? [] : blocks.split(','),
      hasHandshake: Number(handshake) > 0,
      receivedBytes: Number(received) || 0,
    })
  return { publicKey, port: Number(port) || 0, peers }
}

/** The arguments of `wg set` that remove the peers which the plan lacks. */
export function removalsOf(peers: readonly PlannedPeer[], state: WireGuardState): readonly string[] {
  const planned = new Set(peers.map(({ publicKey }) => publicKey))
  return [...state.peers.keys()].flatMap((key) => (planned.has(key) ? [] : ['peer', key, 'remove']))
}

interface Tunnel {
  receivedBytes: number
  sampledMs: number
  /** The last packet arrived after this time. */
  heardAfterMs: number
  /**
   * When a packet was last noticed, or the node was last out of contact with the leader (not `isReady`), and so not expected to
   * send any.
   */
  silentSinceMs: number
  restartedMs: number
}

export class WireGuardPeers {
  /** By public key. */
  readonly #tunnels = new Map<string, Tunnel>()

  /**
   * Updates each peer's reachability from the device's counters.
   * @param unreachable The nodes that were last reported as unreachable. After a restart of skein, they stay so until a packet
   * arrives.
   */
  sample(peers: readonly PlannedPeer[], state: WireGuardState, nowMs: number, unreachable: readonly string[]): void {
    const planned = new Set(peers.map(({ publicKey }) => publicKey))
    for (const key of this.#tunnels.keys()) if (!planned.has(key)) this.#tunnels.delete(key)
    for (const { node, publicKey, isReady } of peers) {
      const { receivedBytes = 0, hasHandshake = false } = state.peers.get(publicKey) ?? {}
      const tunnel = this.#tunnels.get(publicKey) ?? {
        receivedBytes,
        sampledMs: nowMs,
        heardAfterMs: Number.NEGATIVE_INFINITY,
        silentSinceMs: unreachable.includes(node) ? nowMs - silentMs : nowMs,
        restartedMs: nowMs,
      }
      // Requests for a handshake count as received bytes, even if the replies are blocked.
      const isHeard = hasHandshake && receivedBytes > tunnel.receivedBytes
      if (isHeard) tunnel.heardAfterMs = tunnel.sampledMs
      if (isHeard || !isReady) tunnel.silentSinceMs = nowMs
      this.#tunnels.set(publicKey, Object.assign(tunnel, { receivedBytes, sampledMs: nowMs }))
    }
  }

  isSilent({ publicKey }: PlannedPeer): boolean {
    const tunnel = this.#tunnels.get(publicKey)
    return tunnel !== undefined && tunnel.sampledMs - tunnel.silentSinceMs >= silentMs
  }

  wasHeardSince({ publicKey }: PlannedPeer, sinceMs: number): boolean {
    return (this.#tunnels.get(publicKey)?.heardAfterMs ?? Number.NEGATIVE_INFINITY) >= sinceMs
  }

  /**
   * The arguments of `wg set` that make the device match the plan, and send each peer a keepalive. Call `sample` first.
   * @param endpointOf The peer's address and port, if it has one.
   */
  update(
    peers: readonly PlannedPeer[],
    state: WireGuardState,
    endpointOf: (peer: PlannedPeer) => string | undefined,
  ): readonly string[] {
    return [
      ...removalsOf(peers, state),
      ...peers.flatMap((peer) => [
        ...this.#settings(peer, state.peers.get(peer.publicKey), endpointOf(peer)),
        // WireGuard sends a keepalive at once when this setting is switched on.
        ...['persistent-keepalive', 'off', 'peer', peer.publicKey, 'persistent-keepalive', persistentSeconds],
      ]),
    ]
  }

  #settings(peer: PlannedPeer, present: WireGuardPeer | undefined, planned: string | undefined): readonly string[] {
    const head = ['peer', peer.publicKey]
    const blocks = ['allowed-ips', peer.blocks.join()]
    const at = (endpoint: string | undefined): readonly string[] => (endpoint === undefined ? [] : ['endpoint', endpoint])
    if (present === undefined) return [...head, ...blocks, ...at(planned)]
    // Re-add an unresponsive peer to force a new handshake. A host that has rebooted ignores the old session, and cannot begin a
    // new one with a node behind NAT.
    if (this.#takeRestart(peer) && (present.hasHandshake || present.endpoint !== planned))
      return [...head, 'remove', ...head, ...blocks, ...at(present.hasHandshake ? present.endpoint : planned)]
    const hasBlocks = present.blocks.toSorted().join() === peer.blocks.toSorted().join()
    // WireGuard learns the translated address of a node behind NAT, so an endpoint that it has is left alone.
    return [...head, ...(hasBlocks ? [] : blocks), ...(present.endpoint === undefined ? at(planned) : [])]
  }

  /**
   * Returns whether to restart the peer's session now, and records that restart. True once for each half of `silentMs` without a
   * packet, so that a restart can succeed before the tunnel counts as broken.
   */
  #takeRestart({ publicKey }: PlannedPeer): boolean {
    const tunnel = this.#tunnels.get(publicKey)
    if (tunnel === undefined || tunnel.sampledMs - Math.max(tunnel.silentSinceMs, tunnel.restartedMs) < silentMs / 2) return false
    tunnel.restartedMs = tunnel.sampledMs
    return true
  }
}
