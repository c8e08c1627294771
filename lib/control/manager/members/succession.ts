/** Chooses the successor of a leader that is stopping. Pure. */
import type { ConfChangeSingle, ConfState } from '../../../raft/core/state.js'
import { type MemberProgress, planRoles, type WantedMember } from './roles.js'

export interface SuccessionView {
  readonly self: number
  readonly conf: ConfState
  readonly commitIndex: number
  readonly progress: ReadonlyMap<number, MemberProgress>
  /** Voters that answer now, the leader among them. */
  readonly answering: ReadonlySet<number>
  /** The other managers that are not stopping. */
  readonly staying: readonly WantedMember[]
}

export type SuccessionStep =
  | { readonly type: 'hand-over'; readonly to: number }
  /** A step towards another voter. Without a successor, the cluster's state would be lost with this manager. */
  | { readonly type: 'change'; readonly change: ConfChangeSingle }

/** The reachable voter with the longest log, among those that are not stopping. */
export function successorOf({ self, conf, progress, answering, staying }: SuccessionView): number | undefined {
  const matchOf = (id: number): number => progress.get(id)?.match ?? 0
  const stays = new Set(staying.map(({ raftId }) => raftId))
  const heirs = conf.voters.filter((id) => id !== self && stays.has(id) && answering.has(id))
  return heirs.sort((a, b) => matchOf(b) - matchOf(a))[0]
}

/**
 * Plans the next step for a leader that leaves permanently. Returns undefined if the leader must wait. If all other managers are
 * new or spare, one of them is made a voter first.
 */
export function planSuccession(view: SuccessionView): SuccessionStep | undefined {
  const to = successorOf(view)
  if (to !== undefined) return { type: 'hand-over', to }
  const own: WantedMember = { raftId: view.self, node: '' }
  const step = planRoles({ ...view, wanted: [own, ...view.staying], leaving: [], votes: 'all' })
  return step?.type === 'change' ? step : undefined
}
