/**
 * A harness that drives a single SWIM failure detector in virtual time. Members are identified by number, and methods return the
 * packets that the member sent since the previous call.
 */
import type { NodeId } from '../../../../lib/base/ids.js'
import { seededRandom } from '../../../../lib/base/random.js'
import {
  type Accusation,
  type MemberRecord,
  type PeerEvidence,
  Roster,
  resolveSwimOptions,
  SwimCore,
  type SwimEffect,
  type SwimMessage,
  type SwimPacket,
} from '../../../../lib/overlay/swim/index.js'

export function nodeId(number: number): NodeId {
  return String(number).padStart(12, '0') as NodeId
}

export function alive(number: number): MemberRecord {
  const profile = { version: 1, address: `h${number}:1`, lanes: 'both', meta: new Uint8Array() } as const
  return { id: nodeId(number), epoch: 1, incarnation: 1, state: 'alive', profileVersion: 1, profile, accusations: [] }
}

/** A suspect record with the given accusers. */
export function suspect(number: number, saw: Accusation['saw'], ...by: readonly number[]): MemberRecord {
  const accusations = by.map((accuser) => ({ by: nodeId(accuser), saw }))
  return { ...alive(number), state: 'suspect', accusations, profile: undefined }
}

/** Member 1 of a group of `size`. No other member runs, so the test supplies all input. */
export class IsolatedMember {
  readonly core: SwimCore
  nowMs = 0
  /** Test connections that the core requested and that have no result yet. */
  readonly triages: NodeId[] = []
  /** The neighbours' addresses, as last announced. */
  neighbours: (string | undefined)[] = []
  #sent: SwimPacket[] = []

  /** `gone` lists the members remembered as dead or left. */
  constructor(size: number, swim = resolveSwimOptions(), gone: readonly MemberRecord[] = []) {
    const known = new Map([...Array.from({ length: size }, (_, at) => alive(at + 1)), ...gone].map((each) => [each.id, each]))
    const roster = new Roster([...known.values()])
    this.core = new SwimCore({ id: nodeId(1), epoch: 1, address: 'h1:1', options: swim, random: seededRandom(7), roster })
    this.#recordEffects(this.core.start(0))
  }

  /** Advances time, firing each timer exactly when it is due. Returns the packets sent. */
  pass(durationMs: number): SwimPacket[] {
    const end = this.nowMs + durationMs
    while (this.core.wakeAtMs <= end) {
      this.nowMs = Math.max(this.nowMs, this.core.wakeAtMs)
      this.#recordEffects(this.core.tick(this.nowMs))
    }
    this.nowMs = end
    return this.#sent.splice(0)
  }

  /** Simulates a stall, so that the next timer fires late. */
  stall(lateMs: number): SwimPacket[] {
    this.nowMs = Math.max(this.nowMs, this.core.wakeAtMs) + lateMs
    this.#recordEffects(this.core.tick(this.nowMs))
    return this.#sent.splice(0)
  }

  receive(from: number, message: SwimMessage, records: readonly MemberRecord[] = []): SwimPacket[] {
    const packet = { to: nodeId(1), from: nodeId(from), epoch: 1, incarnation: 1, message, records }
    this.#recordEffects(this.core.receive(this.nowMs, packet, 'datagram'))
    return this.#sent.splice(0)
  }

  /** Sends that member a sync request, so that its briefs (summaries of member records) are accepted afterwards. */
  requestSync(number: number): SwimPacket[] {
    this.#recordEffects(this.core.join(this.nowMs, [nodeId(number)]))
    return this.#sent.splice(0)
  }

  /** Reports what happened to a link or a test connection to `peer`. */
  evidence(peer: NodeId, saw: PeerEvidence): SwimPacket[] {
    this.#recordEffects(this.core.evidence(this.nowMs, peer, saw))
    return this.#sent.splice(0)
  }

  stateOf(number: number): string | undefined {
    return this.core.member(nodeId(number))?.state
  }

  #recordEffects(effects: readonly SwimEffect[]): void {
    for (const effect of effects) {
      if (effect.type === 'send') this.#sent.push(effect.packet)
      if (effect.type === 'triage') this.triages.push(effect.peer)
      if (effect.type === 'neighbours') this.neighbours = effect.peers.map(({ profile }) => profile?.address)
    }
  }
}

export function packetsOfType<T extends SwimMessage['type']>(
  packets: readonly SwimPacket[],
  type: T,
): (SwimPacket & { message: Extract<SwimMessage, { type: T }> })[] {
  return packets.filter((packet) => packet.message.type === type) as never
}
