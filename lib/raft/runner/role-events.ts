import createDebug from 'debug'
import { notifyListener } from '../../base/user-code.js'
import type { BasicStatus, ConfState, RaftId } from '../core/index.js'

const debug = createDebug('skein:raft')

/** What a member does in its present term, as the runner reports it. */
export type RaftRole = 'leader' | 'follower' | 'candidate' | 'pre-candidate'

/** A change of leadership or membership. */
export type RaftEvent =
  | { readonly type: 'role'; readonly role: RaftRole; readonly term: number; readonly leader: RaftId }
  | { readonly type: 'conf'; readonly conf: ConfState }

const roles = {
  StateLeader: 'leader',
  StateFollower: 'follower',
  StateCandidate: 'candidate',
  StatePreCandidate: 'pre-candidate',
} as const satisfies Record<BasicStatus['raftState'], RaftRole>

export function roleOf({ raftState }: Pick<BasicStatus, 'raftState'>): RaftRole {
  return roles[raftState]
}

/** A deep copy, because the app may modify the configuration that it receives. */
export function copyConf({ voters, votersOutgoing, learners, learnersNext, autoLeave }: ConfState): ConfState {
  return {
    voters: [...voters],
    votersOutgoing: [...votersOutgoing],
    learners: [...learners],
    learnersNext: [...learnersNext],
    autoLeave,
  }
}

/** Delivers a Raft member's role and membership events to listeners in order. A listener's exception propagates to the caller. */
export class RaftEvents {
  readonly #id: RaftId
  readonly #roles = new RoleChanges()
  readonly #listeners = new Set<(event: RaftEvent) => void>()
  leaderChanges = 0

  constructor(id: RaftId) {
    this.#id = id
  }

  observe(listener: (event: RaftEvent) => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  /** Emits an event if the role, term or leader changed. */
  check(status: BasicStatus, appliedTerm: number): void {
    const event = this.#roles.next(status, appliedTerm)
    if (event === undefined) return
    if (event.leader !== 0) this.leaderChanges++
    this.notify(event)
  }

  notify(event: RaftEvent): void {
    debug('%d: %o', this.#id, event)
    for (const listener of [...this.#listeners])
      notifyListener(
        'a listener of observe',
        listener,
        event.type === 'conf' ? { ...event, conf: copyConf(event.conf) } : { ...event },
      )
  }
}

/** Reports each role change once. A leader must first apply an entry of its own term, or it could act on stale state. */
class RoleChanges {
  #role: RaftRole = 'follower'
  #term = 0
  #leader: RaftId = 0

  next(status: BasicStatus, appliedTerm: number): Extract<RaftEvent, { type: 'role' }> | undefined {
    const role = roleOf(status)
    const { term, lead: leader } = status
    if (role === this.#role && term === this.#term && leader === this.#leader) return undefined
    if (role === 'leader' && appliedTerm !== term) return undefined
    this.#role = role
    this.#term = term
    this.#leader = leader
    return { type: 'role', role, term, leader }
  }
}
