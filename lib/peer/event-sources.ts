/**
 * Produces the `member`, `role` and `stall` events of `peer.on`, and the `leader` event on a worker. A member is a peer as the
 * failure detector sees it. A stall is a period in which the event loop was blocked.
 */

import type { Clock } from '../base/clock.js'
import type { NodeRole } from '../model/nodes/node.js'
import type { Status } from '../protocol/contract/status.js'
import type { AppEvents } from './app-events.js'
import { labelIn } from './membership/member-meta.js'
import type { PeerMembership } from './membership/peer-membership.js'
import type { PeerEvents } from './types.js'

interface SourceDeps {
  readonly events: AppEvents
  readonly clock: Clock
  readonly members: Pick<PeerMembership, 'members' | 'view' | 'observe'>
  role(): NodeRole
  /** The name in a manager's tables. Undefined on a worker. */
  storedName(node: string): string | undefined
  /** Asks a manager. */
  clusterStatus(): Promise<Pick<Status, 'leader' | 'leaderName' | 'term'>>
}

type MemberEvent = PeerEvents['member'][0]

/** A stall is measured from the next sample that was due, so it may be this much longer than reported. */
const sampleMs = 100
/** Shorter delays are common on a busy host, and far from an election timeout. */
const stallMs = 200

const memberStates = { alive: 'alive', suspect: 'suspect', degraded: 'suspect', dead: 'gone', left: 'left' } as const

export class EventSources {
  readonly #deps: SourceDeps
  /** The last event of each member that is alive or suspect. */
  readonly #present = new Map<string, MemberEvent>()
  #role: NodeRole
  #leaderTerm = 0
  #unobserve: (() => void) | undefined
  #stopSampling: (() => void) | undefined

  constructor(deps: SourceDeps) {
    this.#deps = deps
    this.#role = deps.role()
  }

  start(): void {
    const { members } = this.#deps
    for (const { id } of members.members()) this.#readMember(id)
    this.#unobserve = members.observe((node) => this.#readMember(node))
  }

  stop(): void {
    this.#unobserve?.()
    this.#unobserve = undefined
    this.#deps.events.forgetLeader()
    this.listenersChanged()
  }

  /** Samples the event loop only while the app listens for stalls. */
  listenersChanged(): void {
    if (this.#unobserve !== undefined && this.#deps.events.listenerCount('stall') > 0) {
      this.#stopSampling ??= sampleStalls(this.#deps.clock, this.#deps.events)
      return
    }
    this.#stopSampling?.()
    this.#stopSampling = undefined
  }

  /** A worker asks who leads only while the app listens. */
  leaderListenerAdded(): void {
    if (!this.#deps.events.knowsLeader) void this.sessionChanged()
  }

  roleMayHaveChanged(): void {
    const [role, was] = [this.#deps.role(), this.#role]
    this.#role = role
    if (role !== was) this.#deps.events.notify('role', { role, was })
  }

  /** A worker takes no part in Raft, but opens a new session with each leader. Never rejects. */
  async sessionChanged(): Promise<void> {
    const { events, role, clusterStatus } = this.#deps
    if (role() !== 'worker') return
    if (events.listenerCount('leader') === 0) {
      this.#leaderTerm = 0
      return events.forgetLeader()
    }
    const status = await clusterStatus().catch(() => undefined) // a lost manager causes another session
    if (status?.leader === undefined || status.term <= this.#leaderTerm || this.#unobserve === undefined) return
    this.#leaderTerm = status.term
    events.leaderChanged({ leader: status.leader, name: status.leaderName ?? status.leader, term: status.term })
  }

  /** Call for nodes that were removed from the cluster. Membership drops them without an event. */
  remove(nodes: readonly string[]): void {
    for (const node of nodes) this.#readMember(node)
  }

  #readMember(node: string): void {
    const { members, storedName, events } = this.#deps
    const [member, was] = [members.view(node), this.#present.get(node)]
    const state = memberStates[member?.state ?? 'dead']
    const isPresent = state === 'alive' || state === 'suspect'
    if (was === undefined && !isPresent) return
    const name = storedName(node) ?? labelIn(member?.meta).name ?? was?.name
    // The name arrives together with the address.
    if (name === undefined && member?.address === undefined) return
    const event = { node, name: name ?? node, state }
    if (isPresent) this.#present.set(node, event)
    else this.#present.delete(node)
    if (state !== was?.state) events.notify('member', { ...event })
  }
}

/** Reports the stalls of the caller's event loop. Returns a function that ends the sampling. */
export function sampleStalls(clock: Clock, events: AppEvents): () => void {
  let lastMs = clock.now()
  return clock.every(sampleMs, () => {
    const blockedMs = Math.round(clock.now() - lastMs - sampleMs)
    lastMs = clock.now()
    if (blockedMs >= stallMs) events.notify('stall', { blockedMs })
  })
}
